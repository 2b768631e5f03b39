// Code outside of the actors that uses the node: a program's main thread, a test, a gateway of its own. It sends, asks,
// publishes, and changes what exchanges and queues there are.
//
// Ownership   holds its broker's context by reference: it goes before the broker stops.
// Threads     any, several at a time. Whatever waits must not be called in an actor.
// Errors      `refused`: it will never work, and the text says why; `overloaded`: the mailbox refused the message, or the
//             deadline passed.
#pragma once

#include "durable/turns/turn.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/queue/mailbox_rules.hpp"
#include "mailbox/routing/exchange_type.hpp"

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class broker;

// The options of a request.
struct ask_options {
  std::chrono::milliseconds timeout = std::chrono::seconds{20};  // the time to wait for the reply
  // The actor drops the request unless it begins within this time. The error then has `error_detail::dropped`. Only the
  // turns of actors support it.
  std::optional<std::chrono::milliseconds> deadline{};
};

class client {
public:
  explicit client(broker& node);
  ~client();
  client(const client&) = delete;
  client& operator=(const client&) = delete;

  // To an actor ("kind/id") or a queue. The future is ready when the message is durable, or was refused.
  [[nodiscard]] std::future<result<void>> send_raw(std::string_view to, const typed_message& m);
  // To wherever the exchange leads; nowhere is no error. The future is ready when all of its mailboxes have it durably.
  [[nodiscard]] std::future<result<void>> publish_raw(std::string_view exchange, std::string_view key,
                                                      const typed_message& m);
  // Sends it; the future has the answer, or says that none came in time. One that comes after the deadline is dropped.
  [[nodiscard]] std::future<result<envelope_ptr>> ask_raw(std::string_view to, const typed_message& m,
                                                          std::chrono::milliseconds deadline);
  [[nodiscard]] std::future<result<envelope_ptr>> ask_raw(std::string_view to, const typed_message& m,
                                                          const ask_options& options);
  // These two are like `publish_raw` and `ask_raw`, for a message that has its own properties. They do not check it.
  [[nodiscard]] std::future<result<void>> publish_envelope(envelope_ptr message);
  using request_maker = std::function<envelope_ptr(std::string_view reply_to, std::string_view correlation)>;
  [[nodiscard]] std::future<result<envelope_ptr>> ask_envelope(std::string_view to, const request_maker& make,
                                                               std::chrono::milliseconds deadline);

  // Durable exchanges and queues of the vhost "/". Each is done, durably, when its future is ready; the rules and their
  // texts are AMQP's: what is there in the same way, or is not there to be removed, is no error.
  [[nodiscard]] std::future<result<void>> declare_exchange(std::string_view name, exchange_type type,
                                                           const field_table& arguments = {});
  [[nodiscard]] std::future<result<void>> declare_queue(std::string_view name, const mailbox_rules& rules);
  [[nodiscard]] std::future<result<void>> delete_exchange(std::string_view name);
  // `to`: a queue, or a durable actor ("kind/id").
  [[nodiscard]] std::future<result<void>> bind(std::string_view to, std::string_view exchange,
                                               std::string_view routing_key,
                                               const field_table& arguments = {});
  [[nodiscard]] std::future<result<void>> unbind(std::string_view from, std::string_view exchange,
                                                 std::string_view routing_key,
                                                 const field_table& arguments = {});
  // One message of a queue, acknowledged; null: it is empty.
  [[nodiscard]] std::future<result<envelope_ptr>> take(std::string_view queue);
  // Makes a control call (durable/controls/core/control_call.hpp). Its arguments and its result are JSON objects.
  [[nodiscard]] std::future<result<std::string>> control(std::string_view operation,
                                                         std::string_view arguments);

private:
  struct state;
  std::shared_ptr<state> state_;
};

}  // namespace posthorn
