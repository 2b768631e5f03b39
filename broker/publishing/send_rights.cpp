#include "broker/publishing/send_rights.hpp"

#include "access/service_rights.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/with_header.hpp"

#include <algorithm>
#include <array>

namespace posthorn {

namespace {

constexpr std::string_view reserved_name_prefix = "posthorn.";

bool is_run_command(std::string_view type) {
  return type == requests::cancel_type || type == requests::retry_type || type == requests::skip_type ||
         type == requests::terminate_type || type == requests::reset_type;
}

// Only the actor knows whether the call is open.
bool has_form_of_reply(std::string_view actor, std::span<const std::byte> properties) {
  const auto correlation = correlation_id_of(properties).value_or("");
  if (!correlation.starts_with(requests::question_start) && !requests::is_step(actor, correlation))
    return false;
  const auto type = text_property(properties, property::type).value_or("");
  if (type == requests::heartbeat_type) return requests::is_step(actor, correlation);
  return !type.starts_with(reserved_name_prefix) || type == error_reply_type || type == requests::done_type;
}

send_rights::answer add_mark_header(envelope_ptr& message, std::string_view header) {
  auto marked = with_header(message, header, field_value::of_bool(true));
  if (marked == message)
    return refusal{refusal::kind::precondition_failed,
                   "the headers are too large for this message to an actor"};
  message = std::move(marked);
  return std::nullopt;
}

}  // namespace

send_rights::answer send_rights::admit(const guarded_receivers& receivers, envelope_ptr& message) const {
  if (receivers.empty()) return std::nullopt;
  const auto properties = message->properties();
  const auto& first = receivers.front();
  const auto key = requests::options::of(properties).key;
  if (receivers.size() == 1 && !first.is_topic && message->exchange().empty() &&
      has_form_of_reply(first.name, properties) && key.empty()) {
    // A worker may copy all properties of its request.
    if (const auto address = reply_to_of(properties); address && *address != first.name) {
      if (auto no = check_address(*address)) return no;
    }
    if (may_write(first)) return std::nullopt;
    return add_mark_header(message, requests::reply_only_header);
  }
  if (auto no = check(receivers, message->exchange(), properties)) return no;
  if (first.is_topic && receivers.size() == 1) return std::nullopt;
  if (!requests::is_digest_key(key)) return std::nullopt;
  return add_mark_header(message, requests::shared_key_header);
}

send_rights::answer send_rights::check_receivers(const guarded_receivers& receivers,
                                                 std::string_view exchange,
                                                 std::span<const std::byte> properties) const {
  const auto type = text_property(properties, property::type).value_or("");
  for (const auto& to : receivers) {
    answer no;
    if (!to.is_topic && (requests::is_run_query(type) || is_run_command(type))) {
      // An actor takes a message with a reserved correlation id for a reply, whatever its type.
      const bool is_reply = correlation_id_of(properties).value_or("").starts_with(reserved_name_prefix);
      const auto& given = may_.permissions();
      if (!is_reply &&
          (type == requests::steps_type ? given.allows(permission::read, to.name)
                                        : type == requests::cancel_type && may_cancel_run(given, to.name)))
        continue;
      // The plan of a reset shows steps.
      if (requests::is_run_query(type) || type == requests::reset_type)
        no = check_run_request(to, /*only_reads=*/true);
      if (!no && (is_reply || is_run_command(type))) no = check_run_request(to, /*only_reads=*/false);
    } else if (exchange.empty() || is_served(node_, to)) {
      no = check_write(to);
    }
    if (no) return no;
  }
  return std::nullopt;
}

send_rights::answer send_rights::check(const guarded_receivers& receivers, std::string_view exchange,
                                       std::span<const std::byte> properties) const {
  if (auto no = check_receivers(receivers, exchange, properties)) return no;
  if (std::ranges::all_of(receivers, &guarded_receiver::is_topic)) return std::nullopt;
  if (requests::options::of(properties).key.starts_with(requests::private_key_prefix)) {
    return refusal{
        refusal::kind::access_refused,
        "idempotency keys that begin with " + in_quotes(requests::private_key_prefix) + " are reserved"};
  }
  // The actor would send its reply there on the client's behalf.
  const auto address = reply_to_of(properties);
  return address ? check_address(*address) : std::nullopt;
}

send_rights::answer send_rights::check_moved(const envelope& copy) const {
  const auto properties = copy.properties();
  const auto receivers = find_guarded(node_, where_, copy.exchange(), copy.routing_key(), properties);
  const auto address = reply_to_of(properties).value_or("");
  if (address.empty() || (is_name_of_client(address) && where_.find_queue(address) == nullptr))
    return check_receivers(receivers, copy.exchange(), properties);
  return check(receivers, copy.exchange(), properties);
}

send_rights::answer send_rights::check_will(const envelope& will) const {
  const auto receivers = find_guarded(node_, where_, will.exchange(), will.routing_key(), will.properties());
  return check(receivers, will.exchange(), will.properties());
}

send_rights::answer send_rights::check_address(std::string_view key) const {
  const auto receivers = find_guarded(node_, where_, "", key);
  return receivers.empty() ? std::nullopt : check_write(receivers.front());
}

send_rights::answer send_rights::check_dead_letters(const declare_queue& command) const {
  if (command.arguments.empty() || where_.find_queue(command.name) != nullptr) return std::nullopt;
  const auto arguments = decode_table(std::as_bytes(std::span{command.arguments}));
  const auto text_of_argument = [&](std::string_view name) {
    const auto* const found = arguments ? arguments->find(name) : nullptr;
    return found != nullptr ? as_string(*found) : std::nullopt;
  };
  const auto exchange = text_of_argument("x-dead-letter-exchange");
  const auto key = text_of_argument("x-dead-letter-routing-key");
  return exchange && exchange->empty() && key ? check_address(*key) : std::nullopt;
}

bool send_rights::may_write(const guarded_receiver& to) const {
  const auto& given = may_.permissions();
  return given.allows(permission::write, to.name) ||
         (is_served(node_, to) && may_write_actor(given, to.name));
}

send_rights::answer send_rights::check_write(const guarded_receiver& to) const {
  if (may_write(to)) return std::nullopt;
  node_.counters.unpermitted_sends->inc();
  auto no = no_access("write", to);
  no.text += ": grant it with `posthorn permissions set`";
  return no;
}

send_rights::answer send_rights::check_run_request(const guarded_receiver& run, bool only_reads) const {
  if (who_ == nullptr || !who_->may_manage()) {
    auto no = no_access("management", run);
    no.text += ": it needs the tag management";
    return no;
  }
  if (only_reads) {
    if (who_->may_administer() || may_.permissions().allows(permission::read, run.name)) return std::nullopt;
    return no_access("read", run);
  }
  if (auto no = may_.publish("")) return no;
  return check_write(run);
}

refusal send_rights::no_access(std::string_view which, const guarded_receiver& to) const {
  return {refusal::kind::access_refused, std::string{which} + " access to " +
                                             (to.is_topic ? "topic " : "actor ") + in_quotes(to.name) +
                                             " in vhost " + in_quotes(where_.vhost()) + " refused for user " +
                                             in_quotes(may_.permissions().user())};
}

}  // namespace posthorn
