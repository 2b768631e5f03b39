// A session's requests to the virtual host and to queues, and their replies.
#include "gateway/core/session_activity.hpp"

#include <type_traits>
#include <utility>

namespace posthorn::gateway {

namespace {

template <class Command>
std::optional<refusal> check_command(const client_permissions& may, const topology& now,
                                     const Command& command) {
  if constexpr (std::is_same_v<Command, delete_exchange>) {
    // The topology refuses the default exchange.
    return command.name.empty() ? std::nullopt : may->delete_exchange(command.name);
  } else if constexpr (std::is_same_v<Command, bind> || std::is_same_v<Command, unbind>) {
    const auto kind =
        command.kind == destination_kind::queue ? resource_kind::queue : resource_kind::exchange;
    return may.bind(now, kind, command.destination, command.source, command.routing_key, command.arguments);
  } else {
    return may.declare(now, command);
  }
}

}  // namespace

request_token broker_session::expect_reply(reply_handler then) {
  send_gathered();
  connection_.worker().turn.spend(8);
  const auto token = ++active().last_token;
  if (then) active_->handlers.emplace(token, std::move(then));
  return token;
}

void broker_session::reply_later(reply_handler then, reply message) {
  message.token = expect_reply(std::move(then));
  connection_.handle().post([this, message = std::move(message)]() mutable { on(message); });
}

void broker_session::on(reply& message) {
  if (const auto* no = std::get_if<refusal>(&message.what)) note_refusal(*no);
  if (message.token < session_token_min) return connection_.state_machine().on_reply(message);
  if (!is_open_ || !active_) return;
  forget_snapshot();  // The handler sees the change that the reply confirms.
  if (const auto found = active_->handlers.extract(message.token)) found.mapped()(message);
}

std::optional<refusal> broker_session::request(topology_command command, reply_handler then, checked check) {
  const auto prepare = [&](auto& typed) {
    if constexpr (requires { typed.by; }) typed.by = connection_.id();
    return check == checked::yes ? check_command(*permissions_, snapshot(), typed) : std::nullopt;
  };
  if (auto no = std::visit(prepare, command)) return no;
  if (const auto* queue = std::get_if<declare_queue>(&command)) {
    if (check == checked::yes) {
      if (auto no = permissions_->sends(node_, snapshot()).check_dead_letters(*queue)) return no;
    }
    has_exclusive_ |= queue->exclusive;
  }
  vhost_->post(topology_request{connection_.self(), expect_reply(std::move(then)), std::move(command)});
  return std::nullopt;
}

std::variant<queue_ptr, refusal> broker_session::find_queue(std::string_view name) {
  if (snapshot().find_queue(name) == nullptr) {
    if (auto actor = find_actor_mailbox(node_, *vhost_, name)) return actor;
  }
  return snapshot().access_queue(name, connection_.id());
}

std::optional<refusal> broker_session::delete_queue(std::string_view name, reply_handler then,
                                                    checked check) {
  if (auto no = check == checked::yes ? permissions()->delete_queue(name) : std::nullopt) return no;
  const auto found = find_queue(name);
  if (const auto* no = std::get_if<refusal>(&found)) {
    if (no->why != refusal::kind::not_found) return *no;
    reply_later(std::move(then), {0, messages_removed{}});
  } else {
    port_of(*std::get<queue_ptr>(found))
        .post(posthorn::delete_queue{connection_.self(), expect_reply(std::move(then))});
  }
  return std::nullopt;
}

void broker_session::await_erased(const queue_ptr& queue, reply_handler then) {
  port_of(*queue).post(posthorn::await_erased{connection_.self(), expect_reply(std::move(then))});
}

void broker_session::delete_exclusive_queues(request_token token) {
  if (!std::exchange(has_exclusive_, false) && token == 0) return;
  send_gathered();
  vhost_->post(release_owner{token != 0 ? connection_.self() : connection_actor{}, token, connection_.id()});
}

}  // namespace posthorn::gateway
