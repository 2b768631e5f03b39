#include "management/api/core/given_values.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {

given_values given_values::in_query(const request& asked) {
  given_values out;
  if (const auto parameters = parse_query(asked.query)) {
    for (const auto& [name, value] : *parameters) out.all_[name] = json_of_text(value);
  } else {
    out.fault_ = parameters.error();
  }
  return out;
}

given_values given_values::in_body(const request& asked) {
  given_values out;
  if (auto body = json_body(asked)) {
    out.all_ = std::move(*body);
  } else {
    out.fault_ = body.error();
  }
  return out;
}

const boost::json::value* given_values::find(std::string_view name) {
  known_.emplace_back(name);
  const auto* const found = all_.if_contains(name);
  return found == nullptr || found->is_null() ? nullptr : found;
}

std::optional<std::string> given_values::text(std::string_view name) {
  constexpr std::size_t size_max = 255;
  const auto* const found = find(name);
  if (found == nullptr) return std::nullopt;
  if (found->is_string() && found->get_string().size() <= size_max) return text_in(all_, name);
  if (!fault_) fault_ = refused(std::string{name} + " must be a string of at most 255 bytes");
  return std::nullopt;
}

std::optional<std::size_t> given_values::number(std::string_view name, std::size_t min, std::size_t max) {
  const auto* const found = find(name);
  if (found == nullptr) return std::nullopt;
  const auto read = whole_number(name, text_in(all_, name).value_or(json_text(*found)), min, max);
  if (read) return *read;
  if (!fault_) fault_ = read.error();
  return std::nullopt;
}

std::optional<error> given_values::fault() const {
  if (fault_) return fault_;
  for (const auto& each : all_) {
    const std::string_view name = each.key();
    if (std::find(known_.begin(), known_.end(), name) != known_.end()) continue;
    std::string names;
    for (const auto& one : known_) names += (names.empty() ? "" : ", ") + one;
    return refused(in_quotes(name.substr(0, 64)) + " is not a valid parameter: expected one of " + names);
  }
  return std::nullopt;
}

}  // namespace posthorn::http
