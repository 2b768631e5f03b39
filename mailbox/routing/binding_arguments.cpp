#include "mailbox/routing/binding_arguments.hpp"

#include "mailbox/message/erlang_term.hpp"

#include <charconv>
#include <string>
#include <utility>

namespace posthorn {

namespace {

using kind = refusal::kind;

constexpr std::int64_t weight_max = 10'000;

}  // namespace

std::variant<header_match, refusal> header_match_of(const field_table& arguments) {
  header_match match;
  if (const auto* mode = arguments.find("x-match")) {  // [amqp 34]
    if (mode->type != 'S') {
      return refusal{kind::precondition_failed, "Invalid x-match field type " +
                                                    std::string{type_name(mode->type)} + " (value " +
                                                    erlang_term(*mode) + "); expected longstr"};
    }
    const auto text = *as_string(*mode);
    if (text != "all" && text != "any" && text != "all-with-x" && text != "any-with-x") {
      return refusal{kind::precondition_failed, "Invalid x-match field value " + erlang_binary(text) +
                                                    "; expected all, any, all-with-x, or any-with-x"};
    }
    match.any = text.starts_with("any");
    match.with_x = text.ends_with("-with-x");
  }
  match.wanted = arguments;
  return match;
}

selector_ptr stored_selector(std::string_view arguments) {
  const auto table = decode_arguments(arguments);
  if (!table) return nullptr;
  const auto selector = selector_in(*table);
  return selector ? *selector : nullptr;
}

std::variant<std::uint32_t, refusal> weight_of(std::string_view routing_key) {
  const auto invalid = [](std::string text) {
    return refusal{kind::precondition_failed, "The binding key must " + std::move(text)};
  };
  auto digits = routing_key;
  if (digits.starts_with('+')) {
    digits.remove_prefix(1);
    if (digits.starts_with('-')) digits = {};
  }
  std::int64_t weight = 0;
  const auto [end, failed] = std::from_chars(digits.data(), digits.data() + digits.size(), weight);
  const bool whole = !digits.empty() && end == digits.data() + digits.size();
  if (!whole || failed == std::errc::invalid_argument)
    return invalid("be an integer: " + erlang_binary(routing_key));
  if (failed == std::errc::result_out_of_range) weight = digits.starts_with('-') ? -1 : weight_max + 1;
  if (weight < 1) return invalid("be greater than 0");
  if (weight > weight_max) return invalid("not exceed " + std::to_string(weight_max));
  return static_cast<std::uint32_t>(weight);
}

}  // namespace posthorn
