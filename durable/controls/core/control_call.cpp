#include "durable/controls/core/control_call.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn::control {

call_failure::call_failure(const error& why)
    : call_failure{why.detail == error_detail::not_found ? failure_kind::not_found
                   : why.code == errc::refused           ? failure_kind::invalid
                                                         : failure_kind::unavailable,
                   why.text} {}

error call_failure::as_error() const {
  if (kind == failure_kind::timeout || kind == failure_kind::unavailable) return overloaded(what());
  return {errc::refused, what(),
          kind == failure_kind::not_found ? error_detail::not_found : error_detail::none};
}

void throw_invalid(const std::string& text) { throw call_failure{failure_kind::invalid, text}; }

bool caller::may(permission which, std::string_view name) const {
  if (!permissions || permissions->allows(which, name)) return true;
  const auto slash = name.find('/');
  return slash != std::string_view::npos && permissions->allows(which, name.substr(0, slash + 1));
}

void caller::require(permission which, std::string_view name) const {
  if (may(which, name)) return;
  throw call_failure{failure_kind::forbidden,
                     std::string{to_string(which)} + " access to " + in_quotes(shortened(name)) +
                         " in vhost '/' refused for user " + in_quotes(permissions->user())};
}

argument_reader::argument_reader(const boost::json::object& given,
                                 std::initializer_list<std::string_view> known)
    : given_{given} {
  for (const auto& field : given) {
    if (std::ranges::count(known, std::string_view{field.key()}) != 0) continue;
    std::string all;
    for (const auto name : known) all.append(all.empty() ? ": the fields are " : ", ").append(name);
    throw_invalid("there is no field " + in_quotes(shortened(field.key())) + all);
  }
}

const boost::json::value* argument_reader::find(std::string_view name) const {
  const auto* const found = given_.if_contains(name);
  return found == nullptr || found->is_null() ? nullptr : found;
}

std::string argument_reader::text(std::string_view name) const {
  auto out = text_or(name);
  if (out.empty()) throw_invalid("the field " + in_quotes(name) + " is missing or empty");
  return out;
}

std::string argument_reader::text_or(std::string_view name, std::string_view otherwise) const {
  const auto* const found = find(name);
  if (found == nullptr) return std::string{otherwise};
  if (!found->is_string()) throw_invalid("the field " + in_quotes(name) + " must be a string");
  return std::string{found->get_string()};
}

std::optional<std::int64_t> argument_reader::number(std::string_view name, std::int64_t least,
                                                    std::int64_t most) const {
  const auto* const found = find(name);
  if (found == nullptr) return std::nullopt;
  boost::system::error_code wrong;
  const auto out =
      (found->is_string() ? parse_json(found->get_string()).value : *found).to_number<std::int64_t>(wrong);
  if (!wrong && out >= least && out <= most) return out;
  throw_invalid("the field " + in_quotes(name) + " must be a whole number from " + std::to_string(least) +
                " to " + std::to_string(most));
}

std::optional<bool> argument_reader::flag(std::string_view name) const {
  const auto* const found = find(name);
  if (found == nullptr) return std::nullopt;
  if (!found->is_bool()) throw_invalid("the field " + in_quotes(name) + " must be true or false");
  return found->get_bool();
}

}  // namespace posthorn::control
