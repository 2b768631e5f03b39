// A node for testing your actors. It runs on the test's own thread, with virtual time, and a seed determines
// the order of events. See docs/services/testing.md.
//
//   posthorn::test_node node{{.seed = 7}};
//   node.add(accounts());
//   auto probe = node.probe("probe/1");
//   probe.send<bank::Ask>("account/anna", [](auto) {});      // nothing has happened yet
//   node.run();                                              // now it has
//   probe.expect<bank::Balance>([](auto balance) { REQUIRE(balance.getAmount() == 0); });
//
// Ownership   unless you pass a directory, the node uses a temporary one and deletes it at the end. Probes
//             end with their node.
// Threads     one: handlers run inside of `run`, `advance` and `ask`, on the thread that calls them.
// Errors      `test_failure`, a std::exception whose message says what was expected and what was found.
#pragma once

#include "posthorn/standard.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/testing/test_node.hpp"
#include "mailbox/message/properties.hpp"
#include "posthorn/activity.hpp"
#include "posthorn/answer.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/output_events.hpp"
#include "posthorn/past_event.hpp"
#include "posthorn/router.hpp"
#include "posthorn/run_calls.hpp"
#include "posthorn/service.hpp"

#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace posthorn {

// A decoded Cap'n Proto struct, which owns its bytes. Cheap to copy.
template <class Struct>
class read_struct {
public:
  // Reads the fields.
  using reader = typename Struct::Reader;

  // If `bytes` is empty, the fields have the schema's defaults. `keeper` may be null.
  explicit read_struct(std::span<const std::byte> bytes, lent_messages* keeper = nullptr) {
    if (bytes.empty()) return;
    message_ = std::make_shared<parsed_message>(std::vector<std::byte>(bytes.begin(), bytes.end()));
    if (keeper != nullptr) message_ = keeper->keep(message_);
    reader_ = message_->reader.getRoot<Struct>();
  }

  // The reader and its texts and lists are valid as long as the test node or cluster, this object, or a copy of it.
  [[nodiscard]] reader get() const { return reader_; }
  // The same.
  [[nodiscard]] reader operator*() const { return reader_; }
  // state->getBalance()
  [[nodiscard]] reader* operator->() { return &reader_; }

private:
  std::shared_ptr<parsed_message> message_;
  reader reader_{};
};

class test_node;

namespace detail {
// Throws `test_failure`.
void import_for_test(raw_test_node& node, const std::string& path);
}  // namespace detail

// An address that belongs to the test. Actors can send and reply to it. It keeps the messages that it
// receives, in order, even across a crash of the node.
class test_probe {
public:
  // The probe's address.
  [[nodiscard]] const std::string& name() const noexcept { return state_->name; }
  // The number of received messages that the test has not taken yet.
  [[nodiscard]] std::size_t count() const noexcept { return state_->messages.size(); }
  // Discards all received messages.
  void clear() noexcept { state_->messages.clear(); }

  // Removes and returns the oldest message. Throws `test_failure` if there is none, or if it is not a
  // `Message`.
  template <class Message>
  read_struct<Message> expect() {
    if (state_->messages.empty()) {
      throw test_failure{name() + " expected " + detail::name_of<Message>() +
                         ", and has nothing: did the node run?"};
    }
    const auto message = state_->messages.front();
    const auto type = text_property(message->properties(), property::type);
    if (type != type_of<Message>()) {
      throw test_failure{name() + " expected " + detail::name_of<Message>() + " (" + type_of<Message>() +
                         "), and has a message of type '" + readable_type(type.value_or("")) + "'"};
    }
    state_->messages.pop_front();
    return read_struct<Message>{message->body(), &state_->taken};
  }
  // The same, and calls `check(Message::Reader)`. If `check` returns a bool, false fails the test.
  template <class Message, class Check>
  read_struct<Message> expect(Check&& check) {
    auto message = expect<Message>();
    if constexpr (std::is_same_v<decltype(check(message.get())), bool>) {
      if (!check(message.get())) {
        throw test_failure{name() + " has another " + detail::name_of<Message>() +
                           " than it expected: " + kj::str(message.get()).cStr()};
      }
    } else {
      check(message.get());
    }
    return message;
  }
  // Throws if the probe has received a message that the test has not taken.
  void expect_nothing() const {
    if (state_->messages.empty()) return;
    const auto type = text_property(state_->messages.front()->properties(), property::type);
    throw test_failure{name() + " expected nothing, and has " + std::to_string(count()) +
                       " messages, the first of type '" + readable_type(type.value_or("")) + "'"};
  }

  // Like `test_node::send`, but replies go to the probe.
  template <class Message, class Fill = detail::no_fields>
  sent_message send(std::string_view to, Fill&& fill = {});

private:
  friend class test_node;
  test_probe(test_node& node, std::shared_ptr<probe_state> state) : node_{&node}, state_{std::move(state)} {}

  test_node* node_;
  std::shared_ptr<probe_state> state_;
};

// The test node, with typed messages and states. It inherits the control of time and failures, and access to
// the node's components.
class test_node : public raw_test_node, public run_calls<test_node> {
public:
  // Starts the node. Throws `test_failure` if the broker does not start.
  explicit test_node(test_settings settings = {}) : raw_test_node{std::move(settings)} {}

  // Adds kinds, activities, workflows, services and routers. They are added again after each crash. Activities and
  // local steps run on the test's thread, so they must not block, and never time out. A test node is standalone, and has
  // no shards.
  template <detail::addable... Parts>
  requires(sizeof...(Parts) > 0) test_node& add(const Parts&... parts) {
    const auto all = detail::collect(parts...);
    if (all.failure) throw test_failure{all.failure->text};
    for (const auto& kind : all.kinds) raw_test_node::add(kind);
    for (const auto& router : all.routers) add_router(router);
    return *this;
  }
  // The same for one kind.
  template <class State>
  test_node& add(const durable<State>& kind) {
    raw_test_node::add(kind.kind());
    return *this;
  }
  using raw_test_node::add;
  // The same for one router.
  test_node& add(const router& which) {
    add_router(which.definition());
    return *this;
  }

  // Cancels the run of a workflow, or retries it, as `posthorn workflows` does. This happens when the node runs.
  void cancel_run(std::string_view name) { send_raw(name, detail::run_order(requests::cancel_type)); }
  // See `cancel_run`.
  void retry_run(std::string_view name) { send_raw(name, detail::run_order(requests::retry_type)); }
  // Like `node::terminate_run`.
  void terminate_run(std::string_view name) { send_raw(name, detail::run_order(requests::terminate_type)); }
  // Like `node::skip_compensation`.
  void skip_compensation(std::string_view name) { send_raw(name, detail::run_order(requests::skip_type)); }
  // Returns a run with its first 100 steps, in the JSON of the HTTP API.
  [[nodiscard]] std::string describe_run(std::string_view name) {
    const auto reply = ask_raw(name, detail::run_order(requests::steps_type), std::chrono::seconds{5});
    if (text_property(reply->properties(), property::type) == error_reply_type)
      throw test_failure{error_in(*reply)};
    return {reinterpret_cast<const char*>(reply->body().data()), reply->body().size()};
  }

  // Sends to an actor ("kind/id"), a probe or a queue. The result shows the outcome after the node has run.
  template <class Message, class Fill = detail::no_fields>
  sent_message send(std::string_view to, Fill&& fill = {}) {
    return detail::with_message<Message>(fill, [&](const typed_message& m) { return send_raw(to, m); });
  }

  // Sends a request, and runs the node until the reply arrives. Advances virtual time as needed, by up to
  // `within`.
  template <class Question, class Answer, class Fill = detail::no_fields>
  read_struct<Answer> ask(std::string_view to, Fill&& fill = {},
                          std::chrono::milliseconds within = std::chrono::seconds{5}) {
    const auto answer =
        detail::with_message<Question>(fill, [&](const typed_message& m) { return ask_raw(to, m, within); });
    const auto type = text_property(answer->properties(), property::type);
    if (type == error_reply_type)
      throw test_failure{"the request to '" + std::string{to} + "' failed: " + error_in(*answer)};
    if (type != type_of<Answer>()) {
      throw test_failure{"'" + std::string{to} + "' replied with a message of type '" +
                         readable_type(type.value_or("")) + "', not " + detail::name_of<Answer>()};
    }
    return read_struct<Answer>{answer->body(), &lent_};
  }

  // Like `send`, with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  sent_message send(const actor_address<Handle>& to, Fill&& fill = {}) {
    return send<Message>(to.template name_for<Message>(), fill);
  }
  // Like `ask`, with the reply type of the handle.
  template <class Question, class Handle, class Fill = detail::no_fields>
  auto ask(const actor_address<Handle>& to, Fill&& fill = {},
           std::chrono::milliseconds within = std::chrono::seconds{5}) {
    return ask<Question, detail::needed_reply<Handle, Question>>(to.template name_for<Question>(), fill,
                                                                 within);
  }

  // Declares a durable exchange, as `posthorn::node` does. This call and the next two run the node until they
  // are done.
  void declare_exchange(std::string_view name, exchange_type type, const field_table& arguments = {}) {
    done(client().declare_exchange(name, type, arguments));
  }
  // Declares a durable queue, whose rules are then fixed.
  void declare_queue(std::string_view name, const mailbox_rules& rules = {}) {
    done(client().declare_queue(name, rules));
  }
  // Binds `to`, a queue or a durable actor ("kind/id"), to an exchange.
  void bind(std::string_view to, std::string_view exchange, std::string_view routing_key = "",
            const field_table& arguments = {}) {
    done(client().bind(to, exchange, routing_key, arguments));
  }
  // Publishes to an exchange. The message is on disk when this returns.
  template <class Message, class Fill = detail::no_fields>
  void publish(std::string_view exchange, std::string_view key, Fill&& fill = {}) {
    done(detail::with_message<Message>(
        fill, [&](const typed_message& m) { return client().publish_raw(exchange, key, m); }));
  }
  // Gets and acknowledges one message of a queue, such as a dead letter. Returns null if the queue is empty.
  [[nodiscard]] envelope_ptr take(std::string_view queue) { return done(client().take(queue)); }

  // Returns the probe with this name. The same name always returns the same probe.
  [[nodiscard]] test_probe probe(std::string_view name) { return {*this, probe_named(name)}; }

  // Returns the committed state of an actor ("kind/id") with all its events, or the schema's defaults if it has none.
  template <class State>
  [[nodiscard]] read_struct<State> state(std::string_view name) {
    const auto found = stored(name);
    return read_struct<State>{found ? std::span<const std::byte>{found->state} : std::span<const std::byte>{},
                              &lent_};
  }
  // The same with an address.
  template <class State, class Handle>
  [[nodiscard]] read_struct<State> state(const actor_address<Handle>& of) {
    return state<State>(of.name());
  }
  // Like `node::find`, but the node runs first, so that an index is complete.
  [[nodiscard]] actor_search find(std::string_view kind) {
    return {kind, [this](const actor_selection& which) { return select(which); }};
  }
  // Like `node::history_of`.
  [[nodiscard]] std::vector<past_event> history_of(std::string_view name, std::uint64_t from = 1,
                                                   std::size_t count_max = 1000) {
    auto stored = events_of(name, from, count_max);
    return {std::make_move_iterator(stored.begin()), std::make_move_iterator(stored.end())};
  }
  // Stores a state as an earlier version of the program would have, to test that this version can read it.
  // The actor must not have received a message since the node started.
  template <class State, class Fill = detail::no_fields>
  void store_state(std::string_view name, std::uint32_t schema_version, Fill&& fill = {}) {
    detail::with_message<State>(fill, [&](const typed_message& m) {
      store(name, schema_version, capnp::typeId<State>(), {m.body.begin(), m.body.end()});
    });
  }
  // Imports a file of exported actors, and runs the node. It replaces actors, sends their messages, and fires their
  // overdue reminders. Throws `test_failure` for a bad line. posthorn/stored_states.hpp has the other calls.
  void import_file(const std::string& path) { detail::import_for_test(*this, path); }
  // Returns true if a state has been committed for the actor.
  [[nodiscard]] bool has_state(std::string_view name) {
    const auto found = stored(name);
    return found && !found->state.empty();
  }

private:
  friend class test_probe;
  friend class run_calls<test_node>;

  lent_messages lent_;
};

template <class Message, class Fill>
sent_message test_probe::send(std::string_view to, Fill&& fill) {
  return detail::with_message<Message>(
      fill, [&](const typed_message& m) { return node_->send_raw(to, m, name()); });
}

}  // namespace posthorn
