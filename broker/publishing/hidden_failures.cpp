#include "broker/publishing/hidden_failures.hpp"

#include "access/permissions.hpp"
#include "access/user.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/node_context.hpp"
#include "mailbox/message/properties.hpp"

#include <array>
#include <cstdio>
#include <random>

namespace posthorn {

namespace {

// The metadata has this prefix, the reason as a JSON string, a line break, and the name of the actor.
constexpr std::string_view hidden_failure_prefix = "{!";

std::string_view failure_chars(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::string reason_in_json(std::string_view json) {
  const auto text = parse_json(json).value;
  return text.is_string() ? std::string{text.get_string()} : std::string{};
}

std::string reason_as_json(std::string_view reason) { return json_text(boost::json::value(reason)); }

envelope_ptr with_failure_text(const envelope& reply, std::string_view json, std::string_view native = {}) {
  return copy_envelope(reply, {.source = envelope_source{.native = std::as_bytes(std::span{native})},
                               .body = std::as_bytes(std::span{json})});
}

std::string new_failure_id() {
  std::random_device random;
  std::array<char, 17> digits{};
  std::snprintf(digits.data(), digits.size(), "%08x%08x", random(), random());
  return digits.data();
}

}  // namespace

std::string_view without_details(std::string_view reason) {
  constexpr auto starts = std::to_array<std::string_view>(
      {frame_prefix, " (cause: ", "; the compensation in ", "; its clean-up "});
  for (const auto start : starts) reason = reason.substr(0, reason.find(start, size_of_error_info(reason)));
  return reason;
}

bool quotes_exception(const envelope& reply) {
  using mark = requests::exception_mark;
  if (reply.body().empty()) return false;
  const auto last = static_cast<mark>(reply.body().back());
  return (last == mark::whole || last == mark::details) &&
         text_property(reply.properties(), property::type) == error_reply_type;
}

envelope_ptr hide_failure(envelope_ptr reply, std::string_view actor) {
  if (!reply || !quotes_exception(*reply)) return reply;
  const auto json = failure_chars(reply->body().first(reply->body().size() - 1));
  const auto reason = reason_in_json(json);
  // The application has written the text of an error with a code for its caller.
  const bool shows_start =
      size_of_error_info(reason) != 0 ||
      static_cast<requests::exception_mark>(reply->body().back()) == requests::exception_mark::details;
  return with_failure_text(*reply, reason_as_json(shows_start ? without_details(reason) : hidden_failure),
                           std::string{hidden_failure_prefix}.append(json).append(1, '\n').append(actor));
}

envelope_ptr show_failure(const node_context& node, envelope_ptr message, const user* who,
                          const vhost_permissions& may) {
  if (!message || !has_hidden_failure(*message)) return message;
  const auto hidden = failure_chars(message->native()).substr(hidden_failure_prefix.size());
  const auto json = hidden.substr(0, hidden.find('\n')), actor = hidden.substr(hidden.find('\n') + 1);
  if (node.faults.loud_errors) return with_failure_text(*message, json);
  if (who != nullptr && (who->may_administer() || may.allows(permission::read, actor) ||
                         may.allows(permission::read, std::string{kind_in_name(actor)} + ".dead")))
    return with_failure_text(*message, json);
  if (const auto shown = failure_chars(message->body()); shown != reason_as_json(hidden_failure))
    return with_failure_text(*message, shown);
  const auto id = new_failure_id();
  node.log(node_context::severity::warning,
           one_line("error id " + id + ": a call to " + in_quotes(actor) + " has failed, and user " +
                    in_quotes(may.user()) +
                    " needs read permission on that name to get the reason: " + reason_in_json(json)));
  return with_failure_text(*message, reason_as_json(std::string{hidden_failure} + " (error id " + id + ')'));
}

}  // namespace posthorn
