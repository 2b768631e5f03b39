// The turn that a durable actor's handler gets: its state and what it sends, as Cap'n Proto types.
//
// See broker/durable/turn.hpp for what a turn promises. `turn<State>` adds the state:
//
//   [](posthorn::turn<bank::Account>& turn, bank::Deposit::Reader deposit) {
//     turn.state().setBalance(turn.state().getBalance() + deposit.getAmount());
//     turn.reply<bank::Balance>([&](auto balance) { balance.setAmount(turn.state().getBalance()); });
//   }
//
// Ownership   everything a turn gives out ends with it.
// Threads     the handler's.
// Errors      what cannot be sent throws `turn_error`, which fails the turn unless the handler catches it.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "broker/durable/turn.hpp"

#include <capnp/common.h>
#include <capnp/message.h>
#include <capnp/schema.h>
#include <capnp/serialize.h>
#include <kj/array.h>

#include <cstdio>
#include <cstring>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// How a message says what it is: its schema's 64-bit id, as 0x and 16 hexadecimal digits.
template <class Message>
[[nodiscard]] std::string type_of() {
  char text[19];
  std::snprintf(text, sizeof text, "0x%016llx", static_cast<unsigned long long>(capnp::typeId<Message>()));
  return text;
}

namespace detail {

// Words for bytes that may stand anywhere.
kj::Array<capnp::word> aligned_words(std::span<const std::byte> bytes);

inline std::span<const std::byte> bytes_of(const kj::Array<capnp::word>& words) {
  const auto bytes = words.asBytes();
  return {reinterpret_cast<const std::byte*>(bytes.begin()), bytes.size()};
}

// For a message that `check_tree` has looked at, as it has at all that a node writes. Cap'n Proto counts what each getter
// leads to, so that with a limit, a loop over `getItems()[i]` would end somewhere.
inline capnp::ReaderOptions without_limits() {
  capnp::ReaderOptions options;
  options.traversalLimitInWords = std::numeric_limits<std::uint64_t>::max();
  options.nestingLimit = std::numeric_limits<int>::max();
  return options;
}

// A struct's name without the file and the scope that it stands in.
[[nodiscard]] std::string name_of(capnp::StructSchema schema);
template <class Message>
[[nodiscard]] std::string name_of() {
  return detail::name_of(capnp::Schema::from<Message>());
}

// The words of a message that may come from anybody. Throws when it cannot be read without limits.
kj::Array<capnp::word> checked_words(std::span<const std::byte> bytes, const std::string& type);

// The root of a flat message, as a copy; no bytes: with its defaults.
template <class Struct>
void load_root(capnp::MessageBuilder& to, std::span<const std::byte> stored) {
  if (stored.empty()) {
    to.initRoot<Struct>();
  } else {
    const auto words = aligned_words(stored);
    capnp::FlatArrayMessageReader reader{words, without_limits()};
    to.setRoot(reader.getRoot<Struct>());
  }
}

// Encodes the root of a message as JSON. Throws `turn_error` if it is nested too deeply for the codec's stack.
[[nodiscard]] std::string encode_json(capnp::StructSchema schema, capnp::MessageBuilder& message);

// Hands the root of a message to `use` as JSON.
template <class Message, class Use>
auto as_json(capnp::MallocMessageBuilder& builder, Use&& use) {
  const auto text = encode_json(capnp::Schema::from<Message>(), builder);
  return use(typed_message{name_of<Message>(), std::as_bytes(std::span{text}), body_format::json});
}

// Replies with the root of a message, in the format of the request. `type` is what `type_of` returns for it.
void reply_with(raw_turn& turn, std::string type, capnp::StructSchema schema, capnp::MessageBuilder& message);
// Makes the root of a message the actor's new state.
void set_state(raw_turn& turn, capnp::MessageBuilder& state, bool handed_out);

// The schema of a reader or a builder.
template <class Struct>
struct schema_of;
template <class Struct>
requires requires { typename Struct::Reads; }
struct schema_of<Struct> {
  using type = typename Struct::Reads;
};
template <class Struct>
requires requires { typename Struct::Builds; }
struct schema_of<Struct> {
  using type = typename Struct::Builds;
};

// Builds a message with `fill(Message::Builder)` and hands it to `use` as its type and bytes.
template <class Message, class Fill, class Use>
auto with_message(Fill&& fill, Use&& use) {
  capnp::MallocMessageBuilder builder;
  fill(builder.initRoot<Message>());
  const auto words = capnp::messageToFlatArray(builder);
  return use(typed_message{type_of<Message>(), bytes_of(words), body_format::capnp});
}

}  // namespace detail

template <class State>
class turn {
public:
  // By whoever runs the handler.
  explicit turn(raw_turn& raw) : raw_{raw} {}
  turn(const turn&) = delete;
  turn& operator=(const turn&) = delete;

  // The actor's state, to be read and changed; of a new actor, with the defaults of its schema.
  [[nodiscard]] typename State::Builder state() {
    handed_out_ = true;
    return load().template getRoot<State>();
  }

  // Writes an event into the actor's log of events, and changes the state as the kind's `on_event<Event>` says: now, and
  // again whenever the actor wakes and the store has an older state. Throws when the kind does not know such events. What
  // the handler holds of lists and structs in the state may be out of date then: get them from `state()` again.
  template <class Event, class Fill>
  void record(Fill&& fill) {
    detail::with_message<Event>(fill, [&](const typed_message& m) {
      const auto& apply = raw_.applier_of(m.type, detail::name_of<Event>());
      raw_.record_raw(m, [&] { apply(load(), m.body); });
    });
  }

  // To an actor ("kind/id") or a queue, which may reply to this actor; its reply has the same correlation id. Throws when
  // nothing has this name, or its mailbox is full.
  template <class Message, class Fill>
  void send(std::string_view to, Fill&& fill, std::string_view correlation = {}) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.send_raw(to, m, correlation); });
  }
  // The address of the actor or client that waits for an answer, and the id by which it knows its question. Both are empty
  // when nobody waits. To answer in a later turn, keep both in the state and `send` to the one with the other.
  [[nodiscard]] std::string_view reply_to() const { return raw_.reply_to().value_or(std::string_view{}); }
  // See `reply_to`.
  [[nodiscard]] std::string_view correlation() const {
    return raw_.correlation_id().value_or(std::string_view{});
  }
  // Has an activity done, outside of this turn (posthorn/activity.hpp); what comes of it is a message to this actor.
  template <class Request, class Fill>
  void start(std::string_view activity, Fill&& fill, std::string_view correlation = {}) {
    send<Request>("routers/" + std::string{activity}, std::forward<Fill>(fill), correlation);
  }
  // To an exchange; it may lead nowhere. Throws when there is no such exchange.
  template <class Message, class Fill>
  void publish(std::string_view exchange, std::string_view key, Fill&& fill) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.publish_raw(exchange, key, m); });
  }
  // The same in JSON, for who reads no Cap'n Proto. The property `type` is the name of the struct.
  template <class Message, class Fill>
  void publish_json(std::string_view exchange, std::string_view key, Fill&& fill) {
    capnp::MallocMessageBuilder builder;
    fill(builder.initRoot<Message>());
    detail::as_json<Message>(builder, [&](const typed_message& m) { raw_.publish_raw(exchange, key, m); });
  }
  // To whoever sent the message, if it waits for an answer; in JSON, if the message was.
  template <class Message, class Fill>
  void reply(Fill&& fill) {
    if (!raw_.wants_reply()) return;
    capnp::MallocMessageBuilder builder;
    fill(builder.initRoot<Message>());
    reply_root<Message>(builder);
  }
  // The same with a struct as it is, such as `turn.reply(turn.state())`.
  template <class Struct, class Message = typename detail::schema_of<Struct>::type>
  void reply(const Struct& what) {
    if (!raw_.wants_reply()) return;
    capnp::MallocMessageBuilder builder;
    const typename Message::Reader reader = what;
    builder.setRoot(reader);
    reply_root<Message>(builder);
  }
  // Asks an actor or a queue, and does not wait. Then one of two messages comes to this actor, as a turn of its own, and with
  // the correlation id that is returned: the answer, or a `Late` when none came `within` that time. Which one comes is
  // durable; an answer behind its deadline is dropped. An actor may have 1000 open questions.
  template <class Question, class Late, class Fill, class FillLate>
  std::string ask(std::string_view to, std::chrono::milliseconds within, Fill&& fill, FillLate&& fill_late) {
    return detail::with_message<Question>(fill, [&](const typed_message& question) {
      return detail::with_message<Late>(
          fill_late, [&](const typed_message& late) { return raw_.ask_raw(to, question, within, late); });
    });
  }
  // A durable reminder: this message comes to the actor itself, `after` from now and then every `period`, whatever happens
  // in between, be it that somebody sets the wall clock. It replaces an earlier one of the same name.
  template <class Message, class Fill>
  void remind(std::string_view name, std::chrono::milliseconds after, Fill&& fill,
              std::chrono::milliseconds period = {}) {
    detail::with_message<Message>(fill,
                                  [&](const typed_message& m) { raw_.remind_raw(name, after, m, period); });
  }
  // The same at a date, which is due when the wall clock says so; one that has passed is due at once.
  template <class Message, class Fill>
  void remind_at(std::string_view name, std::chrono::system_clock::time_point date, Fill&& fill,
                 std::chrono::milliseconds period = {}) {
    const auto at = std::chrono::duration_cast<std::chrono::milliseconds>(date.time_since_epoch()).count();
    detail::with_message<Message>(fill,
                                  [&](const typed_message& m) { raw_.remind_at_raw(name, at, m, period); });
  }
  // A reminder that comes again by the calendar, in the words of cron and in UTC: "30 3 * * 1-5" is half past three on work
  // days. Those that were missed while the node was down come once. `cancel_reminder` ends it.
  template <class Message, class Fill>
  void schedule(std::string_view name, std::string_view when, Fill&& fill) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.schedule_raw(name, when, m); });
  }
  // One that is not there is no error.
  void cancel_reminder(std::string_view name) { raw_.cancel_reminder(name); }

  // Timers that are not durable: they end when the actor is started again, and an actor that has some stays awake. The
  // message comes to the actor itself, as a turn of its own, in order with the others; if that turn fails, it is gone. It
  // replaces an earlier one of the same name. Throws when the name is empty or has more than 100 octets, the delay is
  // negative, the period is not positive, the kind has no handler for the message, or 1000 timers are set.
  template <class Message, class Fill>
  void after(std::string_view name, std::chrono::milliseconds delay, Fill&& fill) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.after_raw(name, delay, m); });
  }
  // The same, again and again, each time so long after the last.
  template <class Message, class Fill>
  void every(std::string_view name, std::chrono::milliseconds period, Fill&& fill) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.every_raw(name, period, m); });
  }
  // One that is not set is no error. Its message does not come any more, not even if it was due.
  void cancel_timer(std::string_view name) { raw_.cancel_timer(name); }

  // The message is set aside: it stays in the mailbox, durable, and is not counted as failed; state and sent messages of
  // this turn count. It comes again after `unstash_all`, or when the actor is started again. Throws when `stash_max`
  // messages are set aside already, and in the turn of a timer.
  void stash() { raw_.stash(); }
  // Messages that were set aside before this turn come again, in their order, before newer ones.
  void unstash_all() { raw_.unstash_all(); }

  // The message goes to the dead letters of the kind, and nothing else comes of this turn.
  void reject(std::string why = "the actor rejected it") { raw_.reject(std::move(why)); }

  // "kind/id", and the id alone.
  [[nodiscard]] const std::string& self() const noexcept { return raw_.self(); }
  // The part of the name behind the '/'.
  [[nodiscard]] std::string_view id() const noexcept { return raw_.id(); }
  // The time of the turn by the wall clock, in milliseconds since 1970.
  [[nodiscard]] std::int64_t now() const noexcept { return raw_.now(); }
  // How often this message has failed before.
  [[nodiscard]] std::uint32_t attempts() const noexcept { return raw_.attempts(); }
  // The same for each attempt at this message, and for no other message: for effects outside of the node.
  [[nodiscard]] std::string idempotency_key() const { return raw_.idempotency_key(); }
  // The turn without types: bytes, and the message as it came.
  [[nodiscard]] raw_turn& raw() noexcept { return raw_; }

  // By whoever runs the handler, when it has returned.
  void finish() {
    if (builder_) detail::set_state(raw_, *builder_, handed_out_);
  }

private:
  template <class Message>
  void reply_root(capnp::MallocMessageBuilder& builder) {
    detail::reply_with(raw_, type_of<Message>(), capnp::Schema::from<Message>(), builder);
  }

  capnp::MallocMessageBuilder& load() {
    if (!builder_) detail::load_root<State>(builder_.emplace(), raw_.state_bytes());
    return *builder_;
  }

  raw_turn& raw_;
  std::optional<capnp::MallocMessageBuilder> builder_;
  bool handed_out_ = false;
};

}  // namespace posthorn
