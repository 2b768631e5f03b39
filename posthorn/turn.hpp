// The turn that a durable actor's handler gets: its state and what it sends, as Cap'n Proto types.
//
// See durable/turns/turn.hpp for what a turn promises. `turn<State>` adds the state:
//
//   [](posthorn::turn<bank::Account>& turn, bank::Deposit::Reader deposit) {
//     turn.state().setBalance(turn.state().getBalance() + deposit.getAmount());
//     turn.reply<bank::Balance>([&](auto balance) { balance.setAmount(turn.state().getBalance()); });
//   }
//
// Ownership   everything that a turn returns is valid only until the turn ends.
// Threads     the handler's.
// Errors      a message that cannot be sent throws `turn_error`, which fails the turn unless the handler
//             catches it.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "base/time_span.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/calling_user.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/properties.hpp"
#include "posthorn/handles.hpp"
#include "posthorn/output.hpp"
#include "posthorn/retry_policy.hpp"

#include <capnp/common.h>
#include <capnp/message.h>
#include <capnp/schema.h>
#include <capnp/serialize.h>
#include <kj/array.h>

#include <cstdio>
#include <cstring>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// Defined in posthorn/actor_map.hpp.
template <class Value>
class actor_map;

// The options of one call from `turn.start`. Those that are not set are the activity's. See docs/services/activities.md.
struct start_options {
  std::optional<retry_policy> retry{};  // the attempts, and the delays between them
  time_span timeout{};                  // a longer attempt fails
  time_span heartbeat_timeout{};        // an attempt fails if it sends no heartbeat for this long
  std::string limit{};                  // the name of its limit, if that is not the activity's name
  std::string limit_key{};              // such as a tenant
};

namespace detail {

// Throws `turn_error` for an invalid retry policy.
[[nodiscard]] call_options call_options_of(const start_options& given);

// Using this variable makes the struct's name known at run time.
template <class Message>
inline const bool is_registered = register_type(capnp::Schema::from<Message>());

// The `fill` of a message whose fields keep their defaults.
struct no_fields {
  template <class Builder>
  void operator()(const Builder&) const noexcept {}
};

}  // namespace detail

// Returns the `type` property of a message: its schema's 64-bit id, as 0x and 16 hexadecimal digits.
template <class Message>
[[nodiscard]] std::string type_of() {
  (void)detail::is_registered<Message>;
  return type_text(capnp::typeId<Message>());
}

namespace detail {

// Zeroed memory for a builder. Each thread has two such segments, and further ones come from the heap.
class borrowed_segment {
public:
  borrowed_segment();
  ~borrowed_segment();
  borrowed_segment(const borrowed_segment&) = delete;
  borrowed_segment& operator=(const borrowed_segment&) = delete;

  // The user must leave them zeroed.
  [[nodiscard]] kj::ArrayPtr<capnp::word> words() const noexcept;

private:
  struct segment;
  std::unique_ptr<segment> from_heap_;
  segment* used_ = nullptr;
};
// Builds the same bytes as a default builder, without allocating and clearing 8 KiB. It must stay on its thread.
struct local_builder final : private borrowed_segment, capnp::MallocMessageBuilder {
  local_builder() : MallocMessageBuilder{words()} {}
};

// Copies bytes that may be unaligned into aligned words.
kj::Array<capnp::word> aligned_words(std::span<const std::byte> bytes);

inline std::span<const std::byte> bytes_of(const kj::Array<capnp::word>& words) {
  const auto bytes = words.asBytes();
  return {reinterpret_cast<const std::byte*>(bytes.begin()), bytes.size()};
}

// Reader options for a message that `check_tree` has validated, which includes all that a node writes. Cap'n
// Proto counts each getter call against its traversal limit, so with a limit a loop over `getItems()[i]`
// would eventually throw.
inline capnp::ReaderOptions without_limits() {
  capnp::ReaderOptions options;
  options.traversalLimitInWords = std::numeric_limits<std::uint64_t>::max();
  options.nestingLimit = std::numeric_limits<int>::max();
  return options;
}

// A struct's name without its file and enclosing scope.
[[nodiscard]] std::string name_of(capnp::StructSchema schema);
template <class Message>
[[nodiscard]] std::string name_of() {
  return detail::name_of(capnp::Schema::from<Message>());
}

// Copies the root of a flat message into `to`. If `stored` is empty, the root gets its defaults.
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
// The same for a handle from `turn::defer`.
void reply_later(raw_turn& turn, std::string_view handle, capnp::StructSchema schema,
                 capnp::MessageBuilder& message);
// Throws `turn_error` unless the handle is from `turn::defer`.
[[nodiscard]] reply_address deferred_caller(std::string_view handle);
// Sends a message, or replies with it if `to` is a caller who waits.
void send_or_reply(raw_turn& turn, std::string_view to, capnp::StructSchema schema,
                   const typed_message& message, std::string_view correlation);
// Makes the root of a message the actor's new state.
void set_state(raw_turn& turn, capnp::MessageBuilder& state, bool handed_out);

// Returns a message for the run of a workflow, such as `requests::cancel_type`.
[[nodiscard]] typed_message run_order(std::string_view type);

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

// `fill` is a function that takes a `Message::Builder`, or a message to copy.
template <class Message, class Fill>
void build_root(capnp::MessageBuilder& to, Fill& fill) {
  if constexpr (std::is_convertible_v<Fill&, typename Message::Reader>) {
    const typename Message::Reader reader = fill;
    to.setRoot(reader);
  } else if constexpr (std::is_invocable_v<Fill&, typename Message::Builder>) {
    fill(to.initRoot<Message>());
  } else {
    static_assert(
        sizeof(Message) == 0,
        "the message has the wrong type: give a reader of it, or a function that takes its builder");
  }
}

// Builds a message with `fill` and hands it to `use` as its type and bytes.
template <class Message, class Fill, class Use>
auto with_message(Fill&& fill, Use&& use) {
  local_builder builder;
  build_root<Message>(builder, fill);
  const auto words = capnp::messageToFlatArray(builder);
  return use(typed_message{type_of<Message>(), bytes_of(words), body_format::capnp});
}

// Throws `turn_error` unless the text is UTF-8.
[[nodiscard]] std::string output_json_of_text(std::string_view text);

// Returns the JSON of an output's value. `given` is a text, or the `fill` of a struct. Throws `turn_error`.
template <class Value, class Given>
[[nodiscard]] std::string output_json(Given& given) {
  if constexpr (capnp_struct<Value>) {
    local_builder builder;
    build_root<Value>(builder, given);
    return encode_json(capnp::Schema::from<Value>(), builder);
  } else if constexpr (std::is_convertible_v<Given&, std::string_view>) {
    return output_json_of_text(given);
  } else {
    static_assert(std::is_convertible_v<Given&, capnp::Text::Reader>, "a value of this output is a text");
    const capnp::Text::Reader text = given;
    return output_json_of_text({text.begin(), text.size()});
  }
}

}  // namespace detail

template <class State>
class turn {
public:
  // Called by the code that runs the handler.
  explicit turn(raw_turn& raw) : raw_{raw} {}
  turn(const turn&) = delete;
  turn& operator=(const turn&) = delete;

  // The actor's state, for reading and writing. A new actor starts with the schema's defaults.
  [[nodiscard]] typename State::Builder state() {
    handed_out_ = true;
    return load().template getRoot<State>();
  }

  // Appends an event to the actor's event log, and applies it to the state with the kind's `on_event<Event>`:
  // now, and again whenever the actor wakes from an older stored state. Throws if the kind does not know the
  // event type. Lists and structs that the handler obtained from the state may be stale afterwards: get them
  // from `state()` again.
  template <class Event, class Fill = detail::no_fields>
  void record(Fill&& fill = {}) {
    detail::with_message<Event>(fill, [&](const typed_message& m) {
      const auto& apply = raw_.applier_of(m.type, detail::name_of<Event>());
      raw_.record_raw(m, [&] { apply(load(), m.body); });
    });
  }

  // Sends to an actor ("kind/id") or a queue. The receiver may reply to this actor, with the same correlation
  // id. Throws if the receiver does not exist, or its mailbox is full. `fill` may be left out, here and elsewhere.
  template <class Message, class Fill = detail::no_fields>
  void send(std::string_view to, Fill&& fill = {}, std::string_view correlation = {}) {
    detail::with_message<Message>(fill, [&](const typed_message& m) {
      detail::send_or_reply(raw_, to, capnp::Schema::from<Message>(), m, correlation);
    });
  }
  // The same with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  void send(const actor_address<Handle>& to, Fill&& fill = {}, std::string_view correlation = {}) {
    send<Message>(to.template name_for<Message>(), fill, correlation);
  }
  // Sends a message that arrives after a delay of up to ten years. It is durable with the turn, and has no reply address.
  template <class Message, class Fill = detail::no_fields>
  void send_after(std::string_view to, time_span delay, Fill&& fill = {}) {
    detail::with_message<Message>(
        fill, [&](const typed_message& m) { raw_.post_raw(to, m, {.delay = delay.value()}); });
  }
  // The same with an address.
  template <class Message, class Handle, class Fill = detail::no_fields>
  void send_after(const actor_address<Handle>& to, time_span delay, Fill&& fill = {}) {
    send_after<Message>(to.template name_for<Message>(), delay, fill);
  }
  // The address of the actor or client that waits for a reply; `correlation` returns the id of its request.
  // Both are empty if no reply is expected. A later turn can pass them to `send`, but `defer` is simpler.
  [[nodiscard]] std::string_view reply_to() const { return raw_.defer(/*is_by_send=*/true).to; }
  // See `reply_to`.
  [[nodiscard]] std::string_view correlation() const { return raw_.later_caller().correlation; }
  // Returns a handle with which this or another actor can reply in a later turn. It is printable text, to be kept
  // in the state, and is empty if no reply is expected.
  [[nodiscard]] std::string defer() {
    const auto& caller = raw_.defer();
    return caller.to.empty() ? std::string{} : caller.text();
  }
  // Starts an activity, which runs outside of this turn (posthorn/activity.hpp). Its result arrives as a
  // message to this actor. If the call is given up, the kind's `on_error` gets the reason instead.
  template <class Request, class Fill = detail::no_fields>
  void start(std::string_view activity, Fill&& fill = {}, std::string_view correlation = {},
             const start_options& options = {}) {
    detail::with_message<Request>(fill, [&](const typed_message& m) {
      raw_.start_raw(activity, m, correlation, detail::call_options_of(options));
    });
  }
  // The same with a handle.
  template <class Request, class Result, class Fill = detail::no_fields>
  void start(activity_handle<Result(Request)> activity, Fill&& fill = {}, std::string_view correlation = {},
             const start_options& options = {}) {
    start<Request>(activity.name(), fill, correlation, options);
  }
  // Publishes to an exchange. An unroutable message is not an error. Throws if the exchange does not exist.
  template <class Message, class Fill = detail::no_fields>
  void publish(std::string_view exchange, std::string_view key, Fill&& fill = {}) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.publish_raw(exchange, key, m); });
  }
  // Like `publish`, but in JSON, for consumers that do not use Cap'n Proto. The property `type` is the name
  // of the struct.
  template <class Message, class Fill = detail::no_fields>
  void publish_json(std::string_view exchange, std::string_view key, Fill&& fill = {}) {
    detail::local_builder builder;
    fill(builder.initRoot<Message>());
    detail::as_json<Message>(builder, [&](const typed_message& m) { raw_.publish_raw(exchange, key, m); });
  }
  // Replies to the sender of the message, if it expects a reply. The reply is JSON if the message was JSON.
  template <class Message, class Fill = detail::no_fields>
  void reply(Fill&& fill = {}) {
    if (!raw_.wants_reply()) return;
    detail::local_builder builder;
    fill(builder.initRoot<Message>());
    reply_root<Message>(builder);
  }
  // Replies to the request for which `defer` returned `handle`, in that request's format. It is not an error if the
  // handle is empty, or if the caller has gone.
  template <class Message, class Fill>
  void reply(std::string_view handle, Fill&& fill) {
    detail::local_builder builder;
    fill(builder.initRoot<Message>());
    (void)detail::is_registered<Message>;
    detail::reply_later(raw_, handle, capnp::Schema::from<Message>(), builder);
  }
  // The same for a handle in a `Text` field.
  template <class Message, class Text, class Fill>
  requires requires(Text text) { text.cStr(); }
  void reply(Text handle, Fill&& fill) {
    reply<Message>(std::string_view{handle.cStr()}, std::forward<Fill>(fill));
  }
  // Answers such a request with an error.
  void reply_error(std::string_view handle, std::string_view why,
                   const std::optional<error_info>& info = {}) {
    if (!handle.empty())
      raw_.reply_rejection(detail::deferred_caller(handle), write_reason(why, info),
                           raw_turn::reply_way::deferred);
  }
  // Replies with an existing struct, for example `turn.reply(turn.state())`.
  template <class Struct, class Message = typename detail::schema_of<Struct>::type>
  void reply(const Struct& what) {
    if (!raw_.wants_reply()) return;
    detail::local_builder builder;
    const typename Message::Reader reader = what;
    builder.setRoot(reader);
    reply_root<Message>(builder);
  }
  // Sends a request to an actor or a queue without blocking, and returns its correlation id. This actor then
  // receives one of two messages with that id, in a separate turn: the reply, or a `Late` if no reply arrived
  // `within` that time. The outcome is durable, and a reply after the deadline is dead-lettered. An actor may have
  // up to 1000 open requests.
  template <class Question, class Late, class Fill = detail::no_fields, class FillLate = detail::no_fields>
  std::string ask(std::string_view to, std::chrono::milliseconds within, Fill&& fill = {},
                  FillLate&& fill_late = {}) {
    return detail::with_message<Question>(fill, [&](const typed_message& question) {
      return detail::with_message<Late>(
          fill_late, [&](const typed_message& late) { return raw_.ask_raw(to, question, within, late); });
    });
  }
  // The same with an address.
  template <class Question, class Late, class Handle, class Fill = detail::no_fields,
            class FillLate = detail::no_fields>
  std::string ask(const actor_address<Handle>& to, std::chrono::milliseconds within, Fill&& fill = {},
                  FillLate&& fill_late = {}) {
    return ask<Question, Late>(to.template name_for<Question>(), within, fill, fill_late);
  }
  // Sets a durable reminder: the actor receives this message after the delay `after`, and then every
  // `period`, regardless of restarts and of changes to the wall clock. It replaces an earlier reminder with
  // the same name.
  template <class Message, class Fill = detail::no_fields>
  void remind(std::string_view name, std::chrono::milliseconds after, Fill&& fill = {},
              std::chrono::milliseconds period = {}) {
    detail::with_message<Message>(fill,
                                  [&](const typed_message& m) { raw_.remind_raw(name, after, m, period); });
  }
  // Like `remind`, but due when the wall clock reaches `date`. A date in the past is due at once.
  // It takes any time point of the system clock. That clock's own type would overflow after the year 2262.
  template <class Message, class Fill = detail::no_fields>
  void remind_at(std::string_view name,
                 std::chrono::sys_time<std::chrono::duration<long double, std::milli>> date, Fill&& fill = {},
                 std::chrono::milliseconds period = {}) {
    const auto at = static_cast<std::int64_t>(std::clamp(date.time_since_epoch().count(), 0.0L, 1e18L));
    detail::with_message<Message>(fill,
                                  [&](const typed_message& m) { raw_.remind_at_raw(name, at, m, period); });
  }
  // Sets a recurring reminder from a cron expression, in UTC: "30 3 * * 1-5" is 03:30 from Monday to Friday.
  // Occurrences that were missed while the node was down result in one message. `cancel_reminder` cancels it.
  template <class Message, class Fill = detail::no_fields>
  void schedule(std::string_view name, std::string_view when, Fill&& fill = {}) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.schedule_raw(name, when, m); });
  }
  // Cancels a reminder. It is not an error if the reminder does not exist.
  void cancel_reminder(std::string_view name) { raw_.cancel_reminder(name); }

  // Sets a timer that is not durable: it is lost when the node restarts, and it keeps the actor awake. The
  // actor receives the message in a separate turn, in order with its other messages; if that turn fails, the
  // message is retried. The timer replaces an earlier one with the same name. Throws if the name is empty or
  // longer than 100 bytes, the delay is negative, the period is not positive, the kind has no handler for the
  // message, or 1000 timers are already set.
  template <class Message, class Fill = detail::no_fields>
  void after(std::string_view name, std::chrono::milliseconds delay, Fill&& fill = {}) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.after_raw(name, delay, m); });
  }
  // Like `after`, but repeats every `period`.
  template <class Message, class Fill = detail::no_fields>
  void every(std::string_view name, std::chrono::milliseconds period, Fill&& fill = {}) {
    detail::with_message<Message>(fill, [&](const typed_message& m) { raw_.every_raw(name, period, m); });
  }
  // Cancels a timer. Its message is not delivered, even if it is already due. It is not an error if the timer
  // is not set.
  void cancel_timer(std::string_view name) { raw_.cancel_timer(name); }

  // Stashes the message: it stays in the mailbox, is durable, and does not count as failed. The state and the
  // sent messages of this turn are committed. The message is delivered again after `unstash_all`, or when the
  // actor restarts. Throws if `stash_max` messages are already stashed, or in the turn of a timer.
  void stash() { raw_.stash(); }
  // Redelivers the messages that were stashed before this turn, in order and before newer messages.
  void unstash_all() { raw_.unstash_all(); }

  // One of the actor's maps, for data that is too large for its state (posthorn/actor_map.hpp).
  template <class Value>
  [[nodiscard]] actor_map<Value> map(std::string_view name) {
    return {raw_, name};
  }

  // Appends a value to an output of the kind. Readers get it when the turn is durable. `value` is a text, or the `fill`
  // of a struct. Throws if the kind has no such output, if a text is not UTF-8, or beyond 256 KiB of JSON.
  template <class Value, class Given>
  void write(output_handle<Value> output, Given&& value) {
    raw_.write_raw(output.name(), detail::output_json<Value>(value));
  }

  // Ends the actor with this turn: its state, reminders, timers, events, maps, index values, earlier replies and
  // dead letters are erased. The messages of this turn are still sent.
  // Waiting and later messages go to a fresh actor of the same name.
  // A write that follows it fails the turn.
  void forget() {
    finish();
    raw_.forget();
  }

  // Dead-letters the message, and discards all other effects of this turn.
  void reject(const std::string& why = "the actor rejected it", const std::optional<error_info>& info = {}) {
    raw_.reject(write_reason(why, info));
  }

  // The actor's name, "kind/id".
  [[nodiscard]] const std::string& self() const noexcept { return raw_.self(); }
  // The part of the name after the '/'.
  [[nodiscard]] std::string_view id() const noexcept { return raw_.id(); }
  // Returns the user who has sent the message with a client or over HTTP. It is nullopt for the message of an actor, a
  // timer, the node's own program or a broker protocol. No sender can forge it.
  [[nodiscard]] std::optional<calling_user> user() const { return raw_.user(); }
  // The time of the turn by the wall clock, in milliseconds since 1970.
  [[nodiscard]] std::int64_t now() const noexcept { return raw_.now(); }
  // How often this message has failed before.
  [[nodiscard]] std::uint32_t attempts() const noexcept { return raw_.attempts(); }
  // A key that is unique to this message and the same for each attempt. Use it for side effects outside the
  // node.
  [[nodiscard]] std::string idempotency_key() const { return raw_.idempotency_key(); }
  // The untyped turn: raw bytes, and the message as it arrived.
  [[nodiscard]] raw_turn& raw() noexcept { return raw_; }

  // Called by the code that runs the handler, after the handler has returned.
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
  std::optional<detail::local_builder> builder_;
  bool handed_out_ = false;
};

}  // namespace posthorn
