// A client for the actors and queues of a cluster. It needs no store, no Raft vote and no cluster secret:
//
//   auto client = posthorn::light_client::connect({.addresses = {"mq1:5672", "mq2:5672", "mq3:5672"}});
//   if (!client) { … client.error().text says what to do … }
//   (*client)->send<bank::Deposit>("account/anna", [](auto deposit) { deposit.setAmount(7); }).get();
//
// When its node dies, hangs or rejects everything, the client fails over to the next address and resends all
// unconfirmed messages. An actor still handles each message and each request only once. A message for a
// queue, an exchange or a router may arrive twice. docs/services/cpp-api.md lists the exact guarantees.
//
// Ownership   when the client is destroyed, unconfirmed messages fail and its consumers receive nothing more.
// Threads     any.
// Errors      `refused` says why a retry will not help. `overloaded` and `unreachable` say whether the
//             message may have arrived.
#pragma once

#include "posthorn/standard.hpp"

#include "client/light_link.hpp"
#include "client/light_settings.hpp"
#include "mailbox/queue/mailbox_rules.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/turn.hpp"

#include <chrono>
#include <exception>
#include <functional>
#include <future>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

namespace posthorn {

// A message delivered to a `light_client`. It is requeued if this object is destroyed before an ack or a
// reject. If the ack is lost with a node, the message is redelivered.
class light_message {
public:
  // Called by the consumer.
  light_message(std::shared_ptr<light_link> link, light_delivery what)
      : link_{std::move(link)}, what_{std::move(what)} {}
  // Requeues the message, unless it was already acknowledged, rejected or requeued.
  ~light_message() { give_back(); }
  light_message(light_message&&) noexcept = default;
  light_message& operator=(light_message&&) = delete;

  // Its exchange, routing key, properties and body.
  [[nodiscard]] const envelope& message() const noexcept { return *what_.message; }
  // Its body as characters.
  [[nodiscard]] std::string_view text() const noexcept {
    return {reinterpret_cast<const char*>(message().body().data()), message().body().size()};
  }
  // Whether the message may have been delivered before. A duplicate that its publisher resent is not marked.
  [[nodiscard]] bool redelivered() const noexcept { return what_.redelivered; }

  // Acknowledges the message. Only the first call of `acknowledge`, `reject` or `give_back` has an effect.
  void acknowledge() { answer(light_link::verdict::acknowledged); }
  // Rejects the message: it is dead-lettered if the queue is set up for that, and dropped otherwise.
  void reject() { answer(light_link::verdict::rejected); }
  // Requeues the message. This counts as a failed delivery.
  void give_back() { answer(light_link::verdict::given_back); }

private:
  void answer(light_link::verdict how) {
    if (const auto link = std::exchange(link_, nullptr)) link->answer(what_, how);
  }

  std::shared_ptr<light_link> link_;  // null after an ack, reject, requeue or move
  light_delivery what_;
};

// A consumer of a `light_client`. Its callback runs on the consumer's own thread.
class light_consumer {
public:
  // Called by the client.
  light_consumer(std::shared_ptr<light_link> link, light_link::consumer_handle handle,
                 std::function<void(light_message&)> take)
      : link_{std::move(link)}, handle_{handle}, take_{std::move(take)}, thread_{[this] { run(); }} {}
  // Waits for a running callback to return, so do not destroy the consumer in its callback. Unacked messages
  // are requeued.
  ~light_consumer() {
    link_->stop_waiting(handle_);
    thread_.join();
    link_->end_consumer(handle_);
  }
  light_consumer(const light_consumer&) = delete;
  light_consumer& operator=(const light_consumer&) = delete;

private:
  void run() {
    while (auto next = link_->next_delivery(handle_)) {
      light_message held{link_, std::move(*next)};
      try {
        take_(held);
        held.acknowledge();
      } catch (const std::exception& why) {
        link_->note(std::string{"a message was requeued because its consumer threw an exception: "} +
                    why.what());
      } catch (...) {
        link_->note("a message was requeued because its consumer threw an exception");
      }
    }
  }

  std::shared_ptr<light_link> link_;
  light_link::consumer_handle handle_;
  std::function<void(light_message&)> take_;
  std::thread thread_;
};

class light_client {
public:
  // Returns when a node has accepted the login. The error lists the failure of each address.
  [[nodiscard]] static result<std::unique_ptr<light_client>> connect(light_settings settings) {
    auto link = light_link::connect(std::move(settings));
    if (!link) return link.error();
    return std::unique_ptr<light_client>{new light_client{std::move(*link)}};
  }
  // Sends the last acknowledgements to the node, and waits up to one second for that.
  ~light_client() { link_->close(); }
  light_client(const light_client&) = delete;
  light_client& operator=(const light_client&) = delete;

  // Sends to an actor ("kind/id") or a queue. The future is ready when the message is durable, or when the
  // deadline in the settings has passed.
  template <class Message, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<void>> send(std::string_view to, Fill&& fill = {}) {
    return publish<Message>("", to, fill);
  }
  // Like `send`, but publishes to an exchange. An unroutable message is not an error.
  template <class Message, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<void>> publish(std::string_view exchange, std::string_view key,
                                                  Fill&& fill = {}) {
    return link_->publish(typed<Message>(exchange, key, fill));
  }
  // Like `publish`, with an arbitrary body, for consumers that do not use Cap'n Proto. With the exchange "",
  // the key is a queue name.
  [[nodiscard]] std::future<result<void>> publish_bytes(std::string_view exchange, std::string_view key,
                                                        std::string_view body,
                                                        std::string_view content_type = "") {
    return link_->publish(made(exchange, key, "", content_type, std::as_bytes(std::span{body})));
  }

  // Sends a request and waits for the reply. If the node is lost, the request is resent. An actor
  // handles it once, and repeats its reply.
  template <class Question, class Answer, class Fill = detail::no_fields>
  [[nodiscard]] result<std::unique_ptr<answer_of<Answer>>> ask(std::string_view to,
                                                               std::chrono::milliseconds deadline,
                                                               Fill&& fill = {}) {
    return answer_as<Answer>(to, ask_later<Question>(to, deadline, fill).get());
  }
  // Like `ask`, but does not wait. Read the reply with `posthorn::answer_as<Answer>(to, future.get())`.
  template <class Question, class Fill = detail::no_fields>
  [[nodiscard]] std::future<result<envelope_ptr>> ask_later(std::string_view to,
                                                            std::chrono::milliseconds deadline,
                                                            Fill&& fill = {}) {
    return link_->ask(typed<Question>("", to, fill), deadline);
  }

  // Declares a durable queue, whose rules are then fixed. Returns `refused` if it exists with other rules.
  [[nodiscard]] result<void> declare_queue(std::string_view name, const mailbox_rules& rules = {});
  // Declares a replicated queue. Its only arguments are the queue type and `arguments`, so it matches the
  // declarations of other AMQP clients.
  [[nodiscard]] result<void> declare_quorum_queue(std::string_view name, field_table arguments = {}) {
    arguments.set("x-queue-type", field_value::of_string("quorum"));
    return link_->declare_queue(name, arguments);
  }
  // Declares a durable exchange. It is not an error if an equivalent exchange exists.
  [[nodiscard]] result<void> declare_exchange(std::string_view name, exchange_type type,
                                              const field_table& arguments = {}) {
    return link_->declare_exchange(name, type, arguments);
  }
  // Binds `to`, a queue or a durable actor ("kind/id"), to an exchange.
  [[nodiscard]] result<void> bind(std::string_view to, std::string_view exchange,
                                  std::string_view routing_key = "", const field_table& arguments = {}) {
    return link_->bind(to, exchange, routing_key, arguments);
  }

  // Calls `take` for each message of a queue, one at a time. Up to `credit` messages may be unacked (the
  // prefetch count). Unless `take` acks, rejects or requeues it, a message is acknowledged when `take`
  // returns, and requeued when it throws. `take` may block, including in calls to this client.
  [[nodiscard]] result<std::unique_ptr<light_consumer>> consume_bytes(
      std::string_view queue, std::uint32_t credit, std::function<void(light_message&)> take) {
    const auto handle = link_->consume(queue, credit);
    if (!handle) return handle.error();
    return std::make_unique<light_consumer>(link_, *handle, std::move(take));
  }
  // Like `consume_bytes`, but calls `take(Message::Reader, light_message&)`. A message of another type is
  // rejected.
  template <class Message, class Take>
  [[nodiscard]] result<std::unique_ptr<light_consumer>> consume(std::string_view queue, std::uint32_t credit,
                                                                Take take) {
    return consume_bytes(queue, credit, [link = link_, take = std::move(take)](light_message& held) mutable {
      const auto read = answer_as<Message>(held.message().routing_key(), envelope_ptr{&held.message()});
      if (read) return (void)take((*read)->get(), held);
      link->note("a message was rejected because it is not of type " + detail::name_of<Message>());
      held.reject();
    });
  }

  // "host:port" of the connected node; empty while the client is not connected.
  [[nodiscard]] std::string address() const { return link_->address(); }

private:
  explicit light_client(std::shared_ptr<light_link> link) : link_{std::move(link)} {}

  static light_publish made(std::string_view exchange, std::string_view key, std::string_view type,
                            std::string_view content_type, std::span<const std::byte> body) {
    return {std::string{exchange},
            std::string{key},
            std::string{type},
            std::string{content_type},
            {body.begin(), body.end()}};
  }
  template <class Message, class Fill>
  static light_publish typed(std::string_view exchange, std::string_view key, Fill& fill) {
    return detail::with_message<Message>(fill, [&](const typed_message& m) {
      return made(exchange, key, m.type, "application/x-capnp", m.body);
    });
  }

  std::shared_ptr<light_link> link_;
};

}  // namespace posthorn
