// A program's way to the actors and queues of a cluster, without a store, a vote or the cluster's secret:
//
//   auto client = posthorn::light_client::connect({.addresses = {"mq1:5672", "mq2:5672", "mq3:5672"}});
//   if (!client) { … client.error().text says what to do … }
//   (*client)->send<bank::Deposit>("account/anna", [](auto deposit) { deposit.setAmount(7); }).get();
//
// When its node dies, freezes or refuses everything, it goes on at the next address, and sends again what is unconfirmed. An actor
// takes what is sent to it once all the same; a question, and a message for a queue or an exchange, may then arrive twice.
// docs/actors-reference.md has the exact promises.
//
// Ownership   what is unconfirmed fails when the client goes out of scope, and its consumers get nothing more.
// Threads     any.
// Errors      `refused` says why it will never work. `overloaded` and `unreachable` say whether the message may have arrived.
#pragma once

#include "posthorn/standard.hpp"

#include "client/light_link.hpp"
#include "client/light_settings.hpp"
#include "mailbox/routing/queue_arguments.hpp"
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

// A message that a light client holds. Without an answer, it goes back when this ends. An answer that is lost with a node lets the
// message come again.
class light_message {
public:
  // By the consumer.
  light_message(std::shared_ptr<light_link> link, light_delivery what)
      : link_{std::move(link)}, what_{std::move(what)} {}
  // Gives the message back, unless it was answered.
  ~light_message() { give_back(); }
  light_message(light_message&&) noexcept = default;
  light_message& operator=(light_message&&) = delete;

  // Its exchange, routing key, properties and body.
  [[nodiscard]] const envelope& message() const noexcept { return *what_.message; }
  // Its body as characters.
  [[nodiscard]] std::string_view text() const noexcept {
    return {reinterpret_cast<const char*>(message().body().data()), message().body().size()};
  }
  // Whether somebody may have had this delivery before. A copy that its publisher sent again is not marked.
  [[nodiscard]] bool redelivered() const noexcept { return what_.redelivered; }

  // It is done with. The first of the three answers counts, and later ones do nothing.
  void acknowledge() { answer(light_link::verdict::acknowledged); }
  // It goes to the queue's dead letters, or away.
  void reject() { answer(light_link::verdict::rejected); }
  // It goes back to its queue, as a failed delivery.
  void give_back() { answer(light_link::verdict::given_back); }

private:
  void answer(light_link::verdict how) {
    if (const auto link = std::exchange(link_, nullptr)) link->answer(what_, how);
  }

  std::shared_ptr<light_link> link_;  // null: it was answered, or is another's by now
  light_delivery what_;
};

// A consumer of a light client, with a thread of its own on which its function runs.
class light_consumer {
public:
  // By the client.
  light_consumer(std::shared_ptr<light_link> link, light_link::consumer_handle handle,
                 std::function<void(light_message&)> take)
      : link_{std::move(link)}, handle_{handle}, take_{std::move(take)}, thread_{[this] { run(); }} {}
  // Waits for a call of its function that runs, so not in that function. What is unanswered goes back.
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
  // Returns when a node has taken the login. The error says what each address has failed with.
  [[nodiscard]] static result<std::unique_ptr<light_client>> connect(light_settings settings) {
    auto link = light_link::connect(std::move(settings));
    if (!link) return link.error();
    return std::unique_ptr<light_client>{new light_client{std::move(*link)}};
  }
  // Hands the last acknowledgements to its node, and waits a second at most for that.
  ~light_client() { link_->close(); }
  light_client(const light_client&) = delete;
  light_client& operator=(const light_client&) = delete;

  // To an actor ("kind/id") or a queue. The future is ready when the message is durable, or at the deadline of the settings.
  template <class Message, class Fill>
  [[nodiscard]] std::future<result<void>> send(std::string_view to, Fill&& fill) {
    return publish<Message>("", to, fill);
  }
  // The same to an exchange; it may lead nowhere.
  template <class Message, class Fill>
  [[nodiscard]] std::future<result<void>> publish(std::string_view exchange, std::string_view key,
                                                  Fill&& fill) {
    return link_->publish(typed<Message>(exchange, key, fill));
  }
  // The same with any body, for those who read no Cap'n Proto. With the exchange "", the key names a queue.
  [[nodiscard]] std::future<result<void>> publish_bytes(std::string_view exchange, std::string_view key,
                                                        std::string_view body,
                                                        std::string_view content_type = "") {
    return link_->publish(made(exchange, key, "", content_type, std::as_bytes(std::span{body})));
  }

  // Sends, and waits for the answer. A question whose node is lost is asked again, and may have two turns.
  template <class Question, class Answer, class Fill>
  [[nodiscard]] result<std::unique_ptr<answer_of<Answer>>> ask(std::string_view to,
                                                               std::chrono::milliseconds deadline,
                                                               Fill&& fill) {
    return answer_as<Answer>(to, ask_later<Question>(to, deadline, fill).get());
  }
  // The same without waiting: `posthorn::answer_as<Answer>(to, future.get())` reads what came.
  template <class Question, class Fill>
  [[nodiscard]] std::future<result<envelope_ptr>> ask_later(std::string_view to,
                                                            std::chrono::milliseconds deadline, Fill&& fill) {
    return link_->ask(typed<Question>("", to, fill), deadline);
  }

  // A durable queue, with rules that it keeps for good. `refused`: it is there with others.
  [[nodiscard]] result<void> declare_queue(std::string_view name, const mailbox_rules& rules = {}) {
    return link_->declare_queue(name, arguments_of(rules));
  }
  // A replicated queue, with no other arguments than its type and these: so it agrees with the declarations of other AMQP clients.
  [[nodiscard]] result<void> declare_quorum_queue(std::string_view name, field_table arguments = {}) {
    arguments.set("x-queue-type", field_value::of_string("quorum"));
    return link_->declare_queue(name, arguments);
  }
  // A durable exchange. What is there already in the same way is no error.
  [[nodiscard]] result<void> declare_exchange(std::string_view name, exchange_type type) {
    return link_->declare_exchange(name, type);
  }
  // `to`: a queue, or a durable actor ("kind/id").
  [[nodiscard]] result<void> bind(std::string_view to, std::string_view exchange,
                                  std::string_view routing_key = "") {
    return link_->bind(to, exchange, routing_key);
  }

  // Has the messages of a queue come to `take`, one after the other; up to `credit` of them may be unanswered at a time. Without an
  // answer, a message is acknowledged when `take` returns, and goes back when it throws. `take` may wait, also for this client.
  [[nodiscard]] result<std::unique_ptr<light_consumer>> consume_bytes(
      std::string_view queue, std::uint32_t credit, std::function<void(light_message&)> take) {
    const auto handle = link_->consume(queue, credit);
    if (!handle) return handle.error();
    return std::make_unique<light_consumer>(link_, *handle, std::move(take));
  }
  // The same for `take(Message::Reader, light_message&)`. A message of another type is rejected.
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

  // "host:port" of the node that it is connected to; empty while it looks for one.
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
