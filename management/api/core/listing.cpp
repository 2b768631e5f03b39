#include "management/api/core/listing.hpp"

#include "access/pattern.hpp"
#include "base/json_text.hpp"
#include "base/letter_case.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::size_t page_number_max = 1'000'000'000, page_size_max = 500;

std::vector<std::string> parts_of(std::string_view text, char separator) {
  std::vector<std::string> out;
  while (!text.empty()) {
    const auto end = std::min(text.find(separator), text.size());
    if (end > 0) out.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return out;
}

// Copies a field, "stream.segments" from within another one, if it is there.
void pick(const json::object& from, std::string_view path, json::object& to) {
  const auto dot = std::min(path.find('.'), path.size());
  const auto name = path.substr(0, dot);
  const auto* value = from.if_contains(name);
  if (value == nullptr) return;
  if (dot == path.size()) {
    to[name] = *value;
    return;
  }
  if (!value->is_object()) return;
  auto& inner = to[name];
  if (!inner.is_object()) inner.emplace_object();
  pick(value->get_object(), path.substr(dot + 1), inner.get_object());
}

}  // namespace

result<listing> listing::of(std::string_view query) {
  // Browsers write a space as a plus, and a plus as %2B.
  std::string with_spaces{query};
  std::replace(with_spaces.begin(), with_spaces.end(), '+', ' ');
  const auto parameters = parse_query(with_spaces);
  if (!parameters) return parameters.error();
  listing out;
  for (const auto& [name, value] : *parameters) {
    if (name == "name") out.name = value;
    if (name == "use_regex") out.is_expression = value == "true";
    if (name == "sort") out.sort = value;
    if (name == "sort_reverse") out.is_reverse = value == "true";
    if (name == "columns") out.columns = parts_of(value, ',');
    if (name != "page" && name != "page_size") continue;
    if (!out.paged) out.paged.emplace();
    const auto number = whole_number(name, value, 1, name == "page" ? page_number_max : page_size_max);
    if (!number) return number.error();
    (name == "page" ? out.paged->number : out.paged->size) = *number;
  }
  return out;
}

std::function<bool(std::string_view)> listing::filter() const {
  if (!paged || name.empty()) return nullptr;
  if (is_expression) {
    auto fits = pattern::compile("(?i)" + name);
    if (!fits) fits = pattern::compile(name);  // lookahead is understood at the very start only
    if (!fits) return [](std::string_view) { return false; };
    return [fits = std::move(*fits)](std::string_view given) { return fits.matches(given); };
  }
  return [text = name](std::string_view given) {
    return std::search(given.begin(), given.end(), text.begin(), text.end(), is_same_letter) != given.end();
  };
}

std::string listing::text_of(const json::object& entry) const {
  if (columns.empty()) return json_text(entry);
  json::object out;
  for (const auto& column : columns) pick(entry, column, out);
  return json_text(out);
}

response listing::answer(std::string items, const counts& of_list) const {
  if (!paged) return {200, "application/json", std::move(items), {}};
  const auto page_count = (of_list.filtered + paged->size - 1) / paged->size;
  if (paged->number > std::max<std::size_t>(1, page_count)) {
    return error_response(400, "page " + std::to_string(paged->number) + " of " + std::to_string(page_count),
                          "page_out_of_range");
  }
  std::string body = "{\"filtered_count\":" + std::to_string(of_list.filtered);
  body += ",\"item_count\":" + std::to_string(of_list.shown) + ",\"items\":" + items;
  body += ",\"page\":" + std::to_string(paged->number) + ",\"page_count\":" + std::to_string(page_count);
  body += ",\"page_size\":" + std::to_string(paged->size);
  body += ",\"total_count\":" + std::to_string(std::max(of_list.filtered, of_list.total)) + '}';
  return {200, "application/json", std::move(body), {}};
}

}  // namespace posthorn::http
