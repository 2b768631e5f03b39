#include "gateway/mqtt/client_context.hpp"

#include "gateway/mqtt/topic.hpp"

namespace posthorn::mqtt {
namespace {

bool is_protocol_violation(reason code) noexcept {
  return code == reason::malformed_packet || code == reason::protocol_error ||
         code == reason::unsupported_protocol_version ||
         (code >= reason::topic_filter_invalid && code <= reason::packet_too_large);
}

}  // namespace

void client_context::fail(reason code, const std::string& text) const {
  if (connection.is_closing()) return;
  if (is_leaving) return connection.close("the client sent DISCONNECT");
  if (is_accepted) {
    append_disconnect(connection.out(), version, code, text, packet_max);
  } else {
    append_connack(connection.out(), version, {.code = code, .text = text}, packet_max);
  }
  if (is_protocol_violation(code)) return connection.close_for_error(text);
  if (code != reason::server_shutting_down)
    connection.log(node_context::severity::info, "MQTT connection " + connection.peer() + " closed: " + text);
  connection.close(text);
}

bool client_context::fail_if(const std::optional<refusal>& why) const {
  if (!why) return false;
  fail(why->why == refusal::kind::access_refused ? reason::not_authorized
       : why->is_queue_limit                     ? reason::quota_exceeded
                                                 : reason::server_unavailable,
       why->text);
  return true;
}

bool client_context::fail_if(const reply& answer) const {
  const auto* const why = std::get_if<refusal>(&answer.what);
  return why != nullptr && fail_if(*why);
}

void client_context::hold_input() {
  input_deadline = std::make_unique<boost::asio::steady_timer>(connection.worker().io, state_wait_max);
  input_deadline->async_wait([this, weak = connection.weak_from_this()](const auto& cancelled) {
    const auto alive = cancelled ? nullptr : weak.lock();
    if (!alive) return;
    alive->run([this] {
      fail(reason::server_unavailable,
           "a change was not stored in time: the cluster has no majority, or the disk is full");
    });
  });
}

completion client_context::after_all(std::function<void()> then,
                                     std::optional<std::chrono::seconds> limit) const {
  const auto once = [pending = std::make_shared<std::function<void()>>(std::move(then))] {
    if (*pending) std::exchange(*pending, nullptr)();
  };
  if (limit) connection.call_after(*limit, once);
  return when_all_done([handle = connection.handle(), once] { handle.post(once); });
}

void client_context::call(std::string_view actor, std::vector<operation> operations,
                          actor_calls::handler then) const {
  thread().calls.call(
      actor, {vhost(), id(), epoch, shared.next_stamp(), 0, std::move(operations), vhost_identity},
      connection.weak_from_this(), [&to = connection, handle = std::move(then)](state_response& response) {
        to.run([&] { handle(response); });
      });
}

std::optional<refusal> client_context::check_topic(std::string_view topic) const {
  const auto& may = session().permissions();
  if (auto no = may->publish(shared.config.exchange)) return no;
  return may->publish_topic(shared.config.exchange, routing_key_of(topic));
}

}  // namespace posthorn::mqtt
