// One turn of a durable actor: the message, and what the handler wants to come of it. The typed face is posthorn/turn.hpp.
//
// Nothing of it happens before the handler has returned, and then all of it in one transaction, with the message's
// acknowledgement. A handler that throws leaves no trace; the message comes again, at most `delivery_limit` times, and
// then goes to the dead letters.
//
// `raw_turn` is the interface that handlers see. It checks arguments and collects the outcome. `node_turn` implements it in
// the node, and `workers::turn_recorder` without one.
//
// Ownership   lives as long as the handler runs, and not longer: keep nothing of it.
// Threads     the handler's.
// Errors      `turn_error` from what cannot be done; a handler that lets it pass fails its turn.
#pragma once

#include "base/result.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/interfaces/timer_change.hpp"
#include "broker/telemetry/trace_context.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/kinds/call_options.hpp"
#include "durable/turns/failures.hpp"
#include "durable/turns/lent_messages.hpp"
#include "mailbox/message/calling_user.hpp"
#include "mailbox/message/reply_address.hpp"
#include "mailbox/queue/delivery.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class actor_entries;
class field_table;
class journal;
class known_callers;
class topology;
struct key_epochs;
struct local_call_slot;
struct node_context;
struct occasion;
struct outgoing;
struct queue_port;
enum class run_event : std::uint8_t;

// A message as it is to be sent: its type, and its body as a flat Cap'n Proto message, or as JSON.
struct typed_message {
  std::string type;                         // "0x…", 16 hexadecimal digits; of JSON the name of the struct
  std::span<const std::byte> body;          // lives as long as the call
  body_format format = body_format::capnp;  // what the body is written in
};

// Throws `turn_error` unless a message may be delayed for this time.
void check_send_delay(std::chrono::milliseconds delay);
// Returns the reason in such a reply.
[[nodiscard]] std::string error_in(const envelope& reply);
// The correlation ids of this actor's questions begin with this.
[[nodiscard]] std::string question_prefix(mailbox_id asker);
// Returns the position of a message in an actor's mailbox, which was its idempotency key up to version 0.3.
[[nodiscard]] std::string idempotency_key_of(const std::string& path, mailbox_id mailbox, sequence at);
// Returns the format that the message's content type declares.
[[nodiscard]] body_format body_format_of(const envelope& message);
// Says what a reader does with a field of a JSON body that its schema lacks.
enum class unknown_fields : std::uint8_t { refuse, ignore };
// Returns `ignore` for a message from a turn, whose sender may be newer.
[[nodiscard]] unknown_fields unknown_fields_of(const envelope& message);
// Returns what `raw_turn::later_caller` returns for this message. `key` is its idempotency key, or empty.
[[nodiscard]] reply_address later_caller_of(const std::string& actor, const envelope& message,
                                            std::string_view key);

// The turn of a run may lack the answer of a worker, or the result of a function. It then leaves no trace, and its message
// gets the verdict of this name.
enum class turn_wait : std::uint8_t { none, pending, parked };

class raw_turn {
public:
  // By those who run turns.
  struct parts {
    node_context& node;
    const journal& writes;  // makes the turn durable
    const topology& where;
    const delivery& message;
    outgoing& sent;
    const std::string& name;  // "kind/id"
    const std::string& path;
    std::span<const std::byte> state;
    const occasion& when;
    mailbox_id mailbox{};
    const actor_kind& kind;
    std::uint64_t number = 0;              // of turns that were carried out before
    std::size_t questions = 0;             // that wait for an answer
    const trace_context* trace = nullptr;  // of the turn; null: it has none
    actor_entries* entries = nullptr;
    bool exists = true;        // the actor has had a turn, and was not forgotten since
    bool is_unstored = false;  // it is a query that is in no mailbox, and its reply is not stored either
    const known_callers* callers = nullptr;
    std::string_view key{};                   // the idempotency key of the request
    std::shared_ptr<void>* memory = nullptr;  // see `raw_turn::memory`
    const key_epochs* epochs = nullptr;
    std::span<const std::string> open_questions{};  // their correlation ids
    local_call_slot* functions = nullptr;
    bool is_watched = false;  // The query evaluates a watch: see `node_turn::send_watch_reply`.
  };
  struct event {
    std::string type;
    std::vector<std::byte> body;
  };
  // The properties of a message besides its type.
  struct extras {
    std::string_view correlation{};
    bool with_reply_to = false;
    std::string_view schedule{};
    bool is_change = false;
    const field_table* headers = nullptr;
    std::string_view message_id{};
    std::chrono::milliseconds expiration{0};  // 0: never
    bool is_urgent = false;
    std::chrono::milliseconds delay{0};  // The message waits this long in the scheduler of the virtual host.
  };
  enum class reply_way : std::uint8_t {
    now,       // to the request of this turn
    deferred,  // to an address from `defer`
    sent,      // to an address from `caller_at`; the receiver may reply in turn
    early,     // from a child to its parent; it repeats the reply when its earlier attempts have ended
  };
  virtual ~raw_turn() = default;
  raw_turn(const raw_turn&) = delete;
  raw_turn& operator=(const raw_turn&) = delete;

  // "kind/id", and the id.
  [[nodiscard]] const std::string& self() const noexcept { return facts_.name; }
  [[nodiscard]] std::string_view id() const noexcept {
    return std::string_view{facts_.name}.substr(facts_.name.find('/') + 1);
  }
  // The time of the turn by the wall clock, in milliseconds since 1970. A turn that asks no clock can be repeated.
  [[nodiscard]] virtual std::int64_t now() const noexcept = 0;
  // How often this message has failed before.
  [[nodiscard]] std::uint32_t attempts() const noexcept { return facts_.message.attempts; }
  // The same for each attempt at this message, and for no other message: for effects outside of the node.
  [[nodiscard]] virtual std::string idempotency_key() const = 0;
  [[nodiscard]] const envelope& message() const noexcept { return *facts_.message.message; }
  [[nodiscard]] std::optional<std::string_view> reply_to() const;
  [[nodiscard]] std::optional<std::string_view> correlation_id() const;
  // Returns the W3C trace context that the turn continues, or an empty string.
  [[nodiscard]] std::string traceparent() const;
  // Returns the user who has sent the message. Only the calls of an SDK and of HTTP have one.
  [[nodiscard]] std::optional<calling_user> user() const;
  // Returns true if the handler has asked for the user, so that its reply may differ between users.
  [[nodiscard]] bool has_read_user() const noexcept { return has_read_user_; }
  void mark_user_read() const noexcept { has_read_user_ = true; }

  // To an actor ("kind/id") or a queue.
  void send_raw(std::string_view to, const typed_message& m, std::string_view correlation = {});
  // Replies instead, in the caller's format, if `caller_at` knows the address.
  virtual void send_or_reply(std::string_view to, const capnp::StructSchema& schema, const typed_message& m,
                             std::string_view correlation) = 0;
  // Sends with other properties. Unless the receiver `must_exist`, a missing or full one is not an error.
  virtual void post_raw(std::string_view to, const typed_message& m, const extras& with,
                        bool must_exist = true) = 0;
  // Sends one of the types in broker/interfaces/requests.hpp, with an empty object as its body. The receiver need not exist.
  void post_status(std::string_view to, std::string_view type, const extras& with);
  // Starts a call of an activity.
  virtual void start_raw(std::string_view activity, const typed_message& m, std::string_view correlation,
                         const call_options& options = {}) = 0;
  // Returns the address to which this actor sends the calls of an activity.
  [[nodiscard]] std::string address_of_activity(std::string_view activity) const;
  // Returns true if a message to this name reaches a durable actor, and not a queue or a router.
  [[nodiscard]] bool is_actor(std::string_view name) const;
  // To wherever the exchange leads now; nowhere is no error.
  virtual void publish_raw(std::string_view exchange, std::string_view key, const typed_message& m) = 0;
  // To the message's reply_to, with its correlation id. `wants_reply` says whether there is one.
  void reply_raw(const typed_message& m);
  [[nodiscard]] virtual bool wants_reply() const = 0;
  // Returns the sender of the message. Its `to` is empty if nobody waits.
  [[nodiscard]] reply_address caller() const;
  // The same for a reply in a later turn. For a request with a key, that reply goes through this actor.
  [[nodiscard]] virtual const reply_address& later_caller() = 0;
  // Returns that address, and notes that the reply comes later. With `is_by_send`, the actor remembers the caller.
  virtual const reply_address& defer(bool is_by_send = false) = 0;
  // Returns the caller if a message to this address is a reply by `send`.
  [[nodiscard]] std::optional<reply_address> caller_at(std::string_view to,
                                                       std::string_view correlation) const;
  // The caller may have gone; that is not an error.
  virtual void reply_raw(const reply_address& caller, const typed_message& m, reply_way way) = 0;
  // Replies with one of the types in broker/interfaces/requests.hpp, whose body is an empty object.
  void reply_status(const reply_address& caller, std::string_view type, reply_way way);
  void reply_error(const reply_address& caller, std::string_view why, reply_way way,
                   requests::exception_mark mark = {});
  // Like `reply_error`, for a text that the application has written for its caller. The holder of a call token sees no other.
  void reply_rejection(const reply_address& caller, std::string_view why, reply_way way);
  // Like `reply_rejection`, but tells the step of a workflow that its request has had no effect.
  void reply_refusal(const reply_address& caller, std::string_view why, reply_way way,
                     requests::exception_mark mark = {});
  // Marks the error replies of this turn: they say that the actor does not exist.
  void mark_not_found() noexcept { is_not_found_ = true; }
  // A question in JSON is answered in JSON.
  [[nodiscard]] body_format format() const;

  // Durable: comes even if the node was down when it was due. It is replaced by a later one of the same name. `period` 0:
  // once.
  void remind_raw(std::string_view reminder, std::chrono::milliseconds after, const typed_message& m,
                  std::chrono::milliseconds period);
  // Puts a message with `requests::due_type` into a run's own mailbox, without routing it. It arrives when the turn is durable.
  virtual void post_step(std::string_view correlation);
  // Sets a reminder whose message has `requests::due_type` and this correlation id.
  virtual void remind_step(std::string_view reminder, std::chrono::milliseconds after,
                           std::string_view correlation);
  virtual void remind_step_at(std::string_view reminder, std::int64_t date, std::string_view correlation);
  // The same by the wall clock: `date` in milliseconds since 1970. One that has passed comes at once.
  void remind_at_raw(std::string_view reminder, std::int64_t date, const typed_message& m,
                     std::chrono::milliseconds period);
  // The same whenever the schedule says so (base/cron_schedule.hpp).
  void schedule_raw(std::string_view reminder, std::string_view when, const typed_message& m);
  void cancel_reminder(std::string_view reminder);

  // To an actor or a queue. Then one of two messages comes to this actor, with the correlation id that is returned: the answer,
  // or `late` when none came `within` that time.
  std::string ask_raw(std::string_view to, const typed_message& question, std::chrono::milliseconds within,
                      const typed_message& late);
  // The same with a given id. Without `late`, the receiver always replies, and the deadline has `requests::due_type`.
  void ask_as(const std::string& id, std::string_view to, const typed_message& question,
              std::chrono::milliseconds within, const typed_message* late);

  // Not durable: they end when the actor is started again, and an actor that has some does not fall asleep. The message
  // comes to the actor itself, as a turn of its own; it is gone if that turn fails. It replaces an earlier
  // one of the same name, with the messages of that one that have not come yet.
  void after_raw(std::string_view timer, std::chrono::milliseconds delay, const typed_message& m);
  void every_raw(std::string_view timer, std::chrono::milliseconds period, const typed_message& m);
  void cancel_timer(std::string_view timer);

  // The message is set aside: it stays in the mailbox, and is not counted as failed. Everything else of the turn counts.
  void stash();
  // Messages that were set aside before this turn come again, in their order, before newer ones.
  void unstash_all();

  // The message goes to the dead letters, and nothing else comes of the turn.
  void reject(std::string why = "the actor rejected it");

  // The actor's state, reminders, timers, events, maps, outputs and index values are erased with this turn.
  void forget();
  // Returns false for an actor that has had no turn yet, or none since it was forgotten.
  [[nodiscard]] bool exists() const noexcept { return facts_.exists; }

  // The values of maps have the kind's `state_format`.
  struct map_entry {
    std::string key;
    std::vector<std::byte> value;
  };
  [[nodiscard]] virtual std::optional<std::vector<std::byte>> map_get(std::string_view map,
                                                                      std::string_view key) const = 0;
  // Returns entries in the byte order of their keys, starting behind `after`.
  [[nodiscard]] virtual std::vector<map_entry> map_page(std::string_view map, std::string_view after,
                                                        std::size_t count_max) const = 0;
  virtual void map_put(std::string_view map, std::string_view key, const typed_message& value) = 0;
  virtual void map_erase(std::string_view map, std::string_view key) = 0;
  virtual void map_clear(std::string_view map) = 0;
  // These return keys of `actor_entries`. They throw `turn_error` for a bad argument.
  static std::string map_prefix(std::string_view map);
  static std::string map_key(std::string_view map, std::string_view key);
  // The values of maps that the handler has got. They last as long as the turn.
  [[nodiscard]] lent_messages& lent_values() const noexcept { return lent_values_; }

  // Appends a JSON value to one of the kind's outputs.
  void write_raw(std::string_view output, std::string_view json);

  // Lasts while the actor is awake, and is not stored. A failed turn may have changed it.
  [[nodiscard]] std::shared_ptr<void>& memory() const { return *context().memory; }
  // The messages that wait because their turn threw, also `run_stopped`, come again at once.
  void retry_stopped() noexcept { retries_stopped_ = true; }
  void set_wait(turn_wait how) noexcept { wait_ = how; }
  // Tells operators that the request of a workflow's step has failed `count` times. It is not part of the turn.
  void note_failed_attempt(std::string_view correlation, std::uint32_t count, std::string_view why) const;
  // Counts it in the metrics if the turn succeeds.
  void count(run_event what) { run_events_.push_back(what); }

  // These two are for the node's own kinds, which build and route their envelopes themselves.
  // Outside of a node, `context` throws, and so do the functions that need it.
  [[nodiscard]] const parts& context() const {
    if (context_ == nullptr) throw_outside_of_node();
    return *context_;
  }
  void send_to(std::span<const std::shared_ptr<queue_port>> targets, const envelope_ptr& message,
               bool must_exist = false, std::string_view to = {});
  // These two are for those who run turns.
  virtual void publish_change_raw(const typed_message& state, const field_table& headers);
  void reply_error(const std::string& why);

  // How the kind applies an event of this type; `name` is for the error.
  [[nodiscard]] const event_journal::applier& applier_of(std::string_view type, std::string_view name) const;
  // `apply` changes the state by the event.
  void record_raw(const typed_message& event, const std::function<void()>& apply);

  [[nodiscard]] std::span<const std::byte> state_bytes() const noexcept { return facts_.state; }
  // `handed_out`: the handler has had it in its hands, and may have changed it otherwise than by events. Throws when the
  // state could not be read again.
  void set_state_bytes(std::vector<std::byte> state, bool handed_out = true);

  // The outcome of the turn.
  [[nodiscard]] const std::optional<std::string>& rejected() const noexcept { return rejected_; }
  [[nodiscard]] const envelope_ptr& first_reply() const noexcept { return first_reply_; }
  [[nodiscard]] bool has_given_key() const noexcept { return !own_key_.empty(); }
  [[nodiscard]] bool defers() const noexcept { return defers_; }
  [[nodiscard]] bool remembers_caller() const noexcept { return remembers_caller_; }
  // The clients that got their one reply by `send`.
  [[nodiscard]] const std::vector<std::string>& served_callers() const noexcept { return served_callers_; }
  [[nodiscard]] turn_wait waits() const noexcept { return wait_; }
  [[nodiscard]] bool retries_stopped() const noexcept { return retries_stopped_; }
  [[nodiscard]] const std::vector<run_event>& run_events() const noexcept { return run_events_; }
  [[nodiscard]] bool stashed() const noexcept { return stashed_; }
  [[nodiscard]] bool forgets() const noexcept { return forgets_; }
  [[nodiscard]] bool unstashes() const noexcept { return unstashes_; }
  [[nodiscard]] std::vector<timer_change>& timers() noexcept { return timers_; }
  [[nodiscard]] const std::vector<std::string>& asked() const noexcept { return asked_; }
  [[nodiscard]] std::optional<std::vector<std::byte>>& new_state() noexcept { return new_state_; }
  [[nodiscard]] bool handed_out() const noexcept { return handed_out_; }
  [[nodiscard]] const std::vector<event>& events() const noexcept { return events_; }
  // An event was applied only in part, so nothing may come of the turn.
  [[nodiscard]] bool spoilt() const noexcept { return spoilt_; }

protected:
  struct facts {
    const actor_kind& kind;
    const std::string& name;
    const delivery& message;
    std::span<const std::byte> state;
    bool exists = true;
  };
  struct reminder_time {
    std::chrono::milliseconds after{0};
    std::optional<std::int64_t> date{};  // replaces `after`
    std::string_view schedule{};         // `date` is its first occurrence
    std::chrono::milliseconds period{0};
  };
  // A sum with this delay cannot overflow.
  static constexpr std::chrono::milliseconds delay_max = std::chrono::hours{24 * 36525};

  explicit raw_turn(const facts& given) : facts_{given} {}

  // These throw `turn_error` for a bad argument.
  static void check_message(std::string_view exchange, std::string_view key, const typed_message& m);
  void check_map_value(std::string_view map, std::span<const std::byte> value) const;

  const parts* context_ = nullptr;  // null outside of a node
  // The part of the outcome that an implementation sets.
  mutable std::string own_key_;  // empty until the handler asks for it
  std::vector<timer_change> timers_;
  envelope_ptr first_reply_;
  std::optional<reply_address> later_caller_;
  std::vector<std::string> served_callers_;
  bool defers_ = false, remembers_caller_ = false, is_not_found_ = false;

private:
  // The public functions call these with checked arguments.
  virtual void set_reminder(std::string_view name, const reminder_time& when, const typed_message& m) = 0;
  virtual void erase_reminder(std::string_view name) = 0;
  virtual void set_timer(std::string_view name, std::chrono::milliseconds delay, bool repeats,
                         const typed_message& m) = 0;
  virtual void erase_timer(std::string_view name) = 0;
  [[nodiscard]] virtual std::string ask_prefix() const = 0;
  virtual void send_question(const std::string& id, std::string_view to, const typed_message& question,
                             std::chrono::milliseconds within, const typed_message* late) = 0;
  virtual void append_output(std::string_view output, std::string_view json) = 0;
  virtual void on_stash() = 0;
  virtual void on_forget() = 0;

  [[noreturn]] static void throw_outside_of_node();
  static void check_delay(std::chrono::milliseconds delay, std::string_view name, const char* what);
  void check_handled(const typed_message& m, const std::string& what) const;
  // Checks a state or the value of a map.
  [[nodiscard]] result<void> check_stored(std::span<const std::byte> value) const;

  facts facts_;
  std::optional<std::vector<std::byte>> new_state_;
  std::optional<std::string> rejected_;
  std::vector<std::string> asked_;
  std::vector<event> events_;
  std::vector<run_event> run_events_;
  mutable lent_messages lent_values_;
  turn_wait wait_ = turn_wait::none;
  bool retries_stopped_ = false;
  mutable bool has_read_user_ = false;
  bool stashed_ = false, unstashes_ = false, handed_out_ = false, spoilt_ = false, forgets_ = false;
};

}  // namespace posthorn
