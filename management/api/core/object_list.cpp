#include "management/api/core/object_list.hpp"

#include "management/api/core/listing.hpp"
#include "management/views/json_body.hpp"

#include <algorithm>
#include <cstddef>
#include <string>
#include <variant>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// An entry that lacks the field comes first.
using field_key = std::variant<std::monostate, double, std::string>;

field_key field_of(const json::object& entry, std::string_view path) {
  const auto dot = std::min(path.find('.'), path.size());
  const auto* value = entry.if_contains(path.substr(0, dot));
  if (value == nullptr) return {};
  if (dot < path.size())
    return value->is_object() ? field_of(value->get_object(), path.substr(dot + 1)) : field_key{};
  if (value->is_string()) return std::string{std::string_view{value->get_string()}};
  if (value->is_bool()) return value->get_bool() ? 1.0 : 0.0;
  return value->is_number() ? field_key{value->to_number<double>()} : field_key{};
}

}  // namespace

response object_list(std::string_view query, const list_source& from) {
  const auto wanted = listing::of(query);
  if (!wanted) return error_response(wanted.error());
  const auto is_chosen = wanted->filter();
  std::vector<std::size_t> order;
  for (std::size_t i = 0; i < from.count; ++i) {
    if (!is_chosen || (from.name && is_chosen(from.name(i)))) order.push_back(i);
  }
  if (!wanted->sort.empty()) {
    const bool is_by_name = wanted->sort == "name" && from.name;
    std::vector<field_key> keys(from.count);
    for (const auto i : order)
      keys[i] = is_by_name ? field_key{from.name(i)} : field_of(from.entry(i), wanted->sort);
    std::stable_sort(order.begin(), order.end(), [&](std::size_t a, std::size_t b) {
      return wanted->is_reverse ? keys[b] < keys[a] : keys[a] < keys[b];
    });
  }
  const auto first = std::min(wanted->first(), order.size());
  const auto count = std::min(wanted->count(), order.size() - first);
  std::string items = "[";
  for (std::size_t i = first; i < first + count; ++i) {
    if (items.size() > 1) items += ',';
    items += wanted->text_of(from.entry(order[i]));
  }
  items += ']';
  return wanted->answer(std::move(items), {count, order.size(), from.count});
}

response object_list(std::string_view query, const std::vector<json::object>& entries) {
  return object_list(query,
                     list_source{entries.size(), [&](std::size_t i) { return entries[i]; },
                                 [&](std::size_t i) { return text_in(entries[i], "name").value_or(""); }});
}

}  // namespace posthorn::http
