#include "access/definitions/definitions_entry.hpp"

#include "base/closest_word.hpp"
#include "base/readable_text.hpp"

#include <boost/json/array.hpp>
#include <boost/json/string.hpp>

#include <algorithm>
#include <charconv>

namespace posthorn {

namespace {

namespace json = boost::json;

// The texts by which an entry is known, in this order.
constexpr std::string_view names[] = {"name", "user", "source"};

}  // namespace

definitions_entry::definitions_entry(std::string_view list, std::size_t index, const json::object& fields)
    : where_{std::string{list} + "[" + std::to_string(index) + "]"}, fields_{&fields} {
  for (const auto name : names) {
    const auto* value = find(name);
    if (value == nullptr || !value->is_string()) continue;
    where_ += " '" + shortened(std::string_view{value->get_string()}) + "'";
    return;
  }
}

std::string definitions_entry::named(std::string_view what) const {
  return where_ + ": " + std::string{what};
}

const json::value* definitions_entry::find(std::string_view name) const {
  const auto* value = fields_->if_contains(name);
  return value == nullptr || value->is_null() ? nullptr : value;
}

result<std::string> definitions_entry::text(std::string_view name) const {
  const auto* value = find(name);
  if (value == nullptr) return refused("the field '" + std::string{name} + "' is missing");
  if (!value->is_string()) return refused("the field '" + std::string{name} + "' is not a string");
  return std::string{std::string_view{value->get_string()}};
}

result<std::string> definitions_entry::text_if_any(std::string_view name) const {
  return find(name) == nullptr ? result<std::string>{std::string{}} : text(name);
}

result<bool> definitions_entry::flag(std::string_view name, bool otherwise) const {
  const auto* value = find(name);
  if (value == nullptr) return otherwise;
  if (value->is_bool()) return value->get_bool();
  if (value->is_string() && std::string_view{value->get_string()} == "true") return true;
  if (value->is_string() && std::string_view{value->get_string()} == "false") return false;
  return refused("the field '" + std::string{name} + "' is neither true nor false");
}

std::optional<std::string> definitions_entry::misspelled(const std::vector<std::string>& known) const {
  for (const auto& [key, value] : *fields_) {
    const std::string_view name{key.data(), key.size()};
    if (std::find(known.begin(), known.end(), name) != known.end()) continue;
    const auto meant = closest_word(name, known);
    if (meant.empty() || fields_->if_contains(json::string_view{meant.data(), meant.size()}) != nullptr)
      continue;
    return "the field '" + shortened(name) + "' is not known and was not read: did you mean '" +
           std::string{meant} + "'?";
  }
  return std::nullopt;
}

std::optional<std::int64_t> whole_number(const json::value& value) {
  if (value.is_int64()) return value.get_int64();
  if (value.is_double()) {
    const double number = value.get_double();
    constexpr double most = 9007199254740992.0;  // up to here, every whole number is one
    if (!(number >= -most && number <= most)) return std::nullopt;
    const auto whole = static_cast<std::int64_t>(number);
    return static_cast<double>(whole) == number ? std::optional{whole} : std::nullopt;
  }
  if (!value.is_string()) return std::nullopt;
  const auto text = std::string_view{value.get_string()};
  std::int64_t out = 0;
  const auto [end, wrong] = std::from_chars(text.data(), text.data() + text.size(), out);
  if (text.empty() || wrong != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return out;
}

bool is_none(const json::value* value) {
  return value == nullptr || value->is_null() || (value->is_array() && value->get_array().empty()) ||
         (value->is_object() && value->get_object().empty());
}

std::string shortened(std::string_view text) {
  constexpr std::size_t characters_max = 80;
  std::size_t end = 0;
  for (std::size_t n = 0; n < characters_max && end < text.size(); ++n) {
    end += std::max<std::size_t>(1, character_size(text.substr(end)));
  }
  return one_line(text.substr(0, end)) + (end < text.size() ? "…" : "");
}

bool says(const boost::json::object& entry, std::string_view key, std::string_view text) {
  const auto* value = entry.if_contains(boost::json::string_view{key.data(), key.size()});
  return value != nullptr && value->is_string() && std::string_view{value->get_string()} == text;
}

std::string string_field(const boost::json::object& entry, std::string_view key) {
  const auto* value = entry.if_contains(key);
  return value != nullptr && value->is_string() ? std::string{std::string_view{value->get_string()}} : "";
}

}  // namespace posthorn
