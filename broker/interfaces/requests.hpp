// The headers and message types by which a caller controls a request to a durable actor, and learns how it ended.
// All of these types have JSON bodies. docs/reference/service-api.md describes them for clients.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

// The header of a reminder that comes again by a schedule.
inline constexpr std::string_view schedule_header = "x-schedule";
// A request that fails gets a reply of this type, whose body is the reason as a JSON string.
inline constexpr std::string_view error_reply_type = "posthorn.error";

}  // namespace posthorn

namespace posthorn::requests {

// With this header (true), each request gets a reply: `done_type` if its handler neither replies nor defers the
// reply, and `error_reply_type` if the request is dead-lettered.
inline constexpr std::string_view reply_always_header = "x-reply-always";
// The actor handles one request per key, and answers repetitions with the first reply. It implies the header above.
inline constexpr std::string_view key_header = "x-idempotency-key";
inline constexpr std::size_t key_size_max = 200;
// A key that the node or a client library has generated lasts this long at most. A caller's own lasts as its kind says.
inline constexpr std::chrono::milliseconds generated_key_retention = std::chrono::hours{24};
// The reply is kept for only this many milliseconds.
inline constexpr std::string_view key_retention_header = "x-idempotency-ttl";
// A private key with a TTL may end with a dot and a number. With this header, the caller will not repeat the requests
// whose keys differ from it only by a number below the header's.
inline constexpr std::string_view first_open_header = "x-idempotency-open";
// A key given over HTTP is a digest of the user and its key, after the first of these prefixes. No client may
// send that prefix. Earlier releases recorded the digest alone, so the actor also looks for that. To keep new
// records out of that place, the node sets the header on a client's key of the same form, and the actor records
// it with the second prefix.
inline constexpr std::string_view private_key_prefix = "posthorn.private.",
                                  shared_key_prefix = "posthorn.shared.";
inline constexpr std::string_view shared_key_header = "x-shared-key";
// Version 0.4 has recorded the request under this digest, if at all. It counts only beside a private key.
inline constexpr std::string_view former_key_header = "x-former-key";
// The node has generated the private key, and its caller waits until this time, by the clock for durations.
inline constexpr std::string_view waits_until_header = "x-waits-until";
// The replies to these generated keys have arrived, so the actor erases their records. The value is their digests in
// a row, and counts only beside a private key. A transient poll with this header is a *receipt*, and is handled like a query.
inline constexpr std::string_view received_header = "x-received";
// A client whose correlation id starts with this polls for a lost reply, so that reply needs no outbox.
inline constexpr std::string_view polled_prefix = "polled.";
// A caller whose correlation id starts with this reports success if no reply comes soon. So a conflict is dead-lettered.
inline constexpr std::string_view unawaited_prefix = "unawaited.";
inline constexpr std::size_t digest_size = 64;
// Returns the digest of a user's account name and its key.
[[nodiscard]] std::string scoped_digest(std::string_view account, std::string_view key);
[[nodiscard]] constexpr bool is_digest_key(std::string_view key) noexcept {
  return key.size() == digest_size && key.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}
// The node sets this header if the sender may only reply. The message is dropped unless its call is open.
inline constexpr std::string_view reply_only_header = "x-reply-only";
// An error reply with this header says that the actor or run does not exist.
inline constexpr std::string_view not_found_header = "x-not-found";
// A reply with this header (true) is dropped if the receiving kind has no handler for it.
inline constexpr std::string_view optional_header = "x-optional";
// A reply with this header (true) comes from `turn.reply` with a deferred handle.
inline constexpr std::string_view deferred_header = "x-deferred-reply";
// The call of an activity is abandoned at this time, in milliseconds since 1970.
inline constexpr std::string_view deadline_header = "x-deadline";
// A call to an actor is dropped if its first turn has not begun before this date. A dead letter has no such limit.
inline constexpr std::string_view begin_by_header = "x-begin-by";
// The receiver derives its `idempotency_key()` from this text and the body.
inline constexpr std::string_view call_id_header = "x-call-id";
// A message takes its `idempotency_key()` along when it leaves its mailbox unhandled: see durable/turns/key_epochs.hpp.
inline constexpr std::string_view turn_key_header = "x-turn-key";
// The error of a step has this header (true) if the receiver has refused the request, and no attempt is running.
inline constexpr std::string_view refused_header = "x-refused";
// It has this header (true) if an attempt has refused the request, but an earlier one may have had its effect.
inline constexpr std::string_view refused_repeat_header = "x-refused-repeat";
// `withdrawn_type` has this header (true) if an attempt was lost, so that its end is not confirmed.
inline constexpr std::string_view unconfirmed_header = "x-unconfirmed";
// The cancellation of a call has these two times if it wants a confirmation, and `deadline_header` for how long it waits.
inline constexpr std::string_view started_header = "x-started-at", cancelled_header = "x-cancelled-at";
// The start of a child has the time at which its parent was last compensated, and says whether the step is retried.
inline constexpr std::string_view undone_header = "x-undone-at", retried_header = "x-retried";
// The start of a run may have a policy for a reused id: "join", "refuse" or "new".
inline constexpr std::string_view reuse_header = "x-id-reuse";
// The start of a child says how often its parent has continued as new.
inline constexpr std::string_view continuations_header = "x-continuations";
// The start of a child has this header (true) if the child may outlive its parent.
inline constexpr std::string_view detached_header = "x-detached";
// A start or a send may be delayed for this long.
inline constexpr std::chrono::milliseconds delay_max = std::chrono::days{3653};
// The child derives the idempotency keys of its steps from this number.
inline constexpr std::string_view key_seed_header = "x-key-seed";
// The message of a reminder has this header: see durable/state/reminder_marks.hpp.
inline constexpr std::string_view reminder_header = "x-reminder";
// A run rejects a message with this header, unless the header is the time at which that run started.
inline constexpr std::string_view only_run_header = "x-only-run";
// Cancellations have this priority, and so overtake the calls of an activity.
inline constexpr std::uint8_t urgent_priority = 255;

// JSON from a turn has this `app_id`. Its receiver ignores unknown fields, because the sender may be newer.
inline constexpr std::string_view turn_app_id = "posthorn.turn";
// A worker's reply has this type.
inline constexpr std::string_view result_type = "posthorn.result";
inline constexpr std::string_view done_type = "posthorn.done";
// The call was not handled, because of `begin_by_header`. This reply is never recorded.
inline constexpr std::string_view dropped_type = "posthorn.dropped";
inline constexpr std::string_view dropped_reason =
    "the call had not begun by its deadline, so it was dropped and not handled";
// The key was used before, with another message.
inline constexpr std::string_view conflict_type = "posthorn.conflict";
// Asks for the reply that is recorded under the key, without waiting. The answer is that reply, or one of the
// next two.
inline constexpr std::string_view poll_type = "posthorn.poll";
inline constexpr std::string_view pending_type = "posthorn.pending", unknown_type = "posthorn.unknown";

// The body of an error reply ends with this character if its text is meant for the holder of a call token.
inline constexpr char rejection_mark = ' ';
// It ends with one of these if its text quotes an exception: see broker/publishing/hidden_failures.hpp.
enum class exception_mark : char {
  none = 0,
  whole = '\t',
  details = '\n',  // Any caller may see the text before its details.
};

// Cancels the run of a workflow, or the call of an activity that has the same sender and correlation id.
inline constexpr std::string_view cancel_type = "posthorn.cancel";
// Confirms that no attempt of a cancelled call is running or will start. Before it, `pending_type` may set another deadline.
inline constexpr std::string_view withdrawn_type = "posthorn.withdrawn";
// An AMQP worker sends this type to its activity, and the activity to the run. The worker gets one of the next two.
inline constexpr std::string_view heartbeat_type = "posthorn.heartbeat";
inline constexpr std::string_view continue_type = "posthorn.continue", stop_type = "posthorn.stop";
// An activity sends the values that an attempt has written to its run: see durable/outputs/attempt_output.hpp.
inline constexpr std::string_view write_type = "posthorn.write";
// Waits for the result of a run, like a repeated start, but never starts one.
inline constexpr std::string_view join_type = "posthorn.join";
inline constexpr std::string_view retry_type = "posthorn.retry";
// Skips a compensation, or stops waiting for withdrawn steps: {"step": NUMBER}, or {} for the current one.
inline constexpr std::string_view skip_type = "posthorn.skip";
// Ends a run without its compensations: {"reason": TEXT}.
inline constexpr std::string_view terminate_type = "posthorn.terminate";
// Starts a run, and replies at once: {"input": FIELDS, "reuse"?: POLICY, "delay"?: MILLISECONDS,
// "signal"?: {"type": NAME, "body": FIELDS}}.
inline constexpr std::string_view start_type = "posthorn.start";
// Replies with the plan of a reset, and carries it out if it has that plan's token: {"step": NUMBER, "confirm"?: TOKEN}.
inline constexpr std::string_view reset_type = "posthorn.reset";
// A query for the steps of a run: {"after": NUMBER, "count": NUMBER}.
inline constexpr std::string_view steps_type = "posthorn.steps";
// A query for a page of a run's history: {"from"?: NUMBER, "execution"?: TEXT}. See
// docs/reference/service-api.md.
inline constexpr std::string_view history_type = "posthorn.history";
// These need the permission to read the run, instead of that to write to it.
[[nodiscard]] constexpr bool is_run_query(std::string_view type) noexcept {
  return type == steps_type || type == history_type;
}
// Workflow kinds have an index of this name, with the state of each run.
inline constexpr std::string_view run_state_index = "state";
// Runs with a failed compensation have this value in a second index. In the first, they are failed or cancelled.
inline constexpr std::string_view run_problem_index = "problem", compensation_failed = "compensation_failed";

// A kind's handler of this type gets all messages whose correlation id belongs to one of the actor's steps.
inline constexpr std::string_view step_reply_type = "posthorn.reply";
// The reminder of a step.
inline constexpr std::string_view due_type = "posthorn.due";

// A transient message whose correlation id starts with this evaluates a watch. It is always handled like a query.
inline constexpr std::string_view watch_prefix = "posthorn.watch.";
// Only such a message may have this type. It reads an output: {"output": NAME, "after"?: CURSOR}.
inline constexpr std::string_view output_type = "posthorn.output";
// Its reply has these headers (true) if the code has read the user, and if the run has ended.
inline constexpr std::string_view personal_header = "x-personal", ended_header = "x-ended";

// The correlation ids of an actor's `ask` start with this.
inline constexpr std::string_view question_start = "ask-";
// The correlation ids of steps, and those of deferred replies to requests with a key, start with these.
inline constexpr std::string_view step_prefix = "posthorn.step.", key_prefix = "posthorn.key.";
// Returns such an id. It names its actor, because others may pass it on with messages of their own.
[[nodiscard]] std::string correlation_for(std::string_view actor, std::string_view prefix,
                                          std::string_view rest);
// Returns the `rest` of such an id, or nothing if it has another prefix or belongs to another actor.
[[nodiscard]] std::string_view rest_of(std::string_view correlation, std::string_view actor,
                                       std::string_view prefix);

// Returns true if a request with this sender and correlation id is a step of that sender.
[[nodiscard]] inline bool is_step(std::string_view sender, std::string_view correlation) {
  return !rest_of(correlation, sender, step_prefix).empty();
}

// The headers above, as one message has them.
struct options {
  bool replies_always = false, is_optional = false, is_deferred = false;
  std::string key{};
  std::int64_t deadline = 0;  // 0: none
  std::string call_id{};
  bool is_refused = false, is_retried = false;
  std::int64_t started_at = 0, cancelled_at = 0, undone_at = 0;
  bool is_reply_only = false, has_shared_key = false, is_not_found = false;
  std::int64_t key_ttl = 0;      // 0: as long as the kind says
  std::int64_t first_open = 0;   // 0: none
  std::int64_t only_run = 0;     // 0: any
  std::int64_t waits_until = 0;  // 0: no receipt will come
  std::optional<std::string> received{};
  bool is_refused_repeat = false, is_unconfirmed = false;
  std::string reminder{};
  std::uint64_t key_seed = 0;
  std::int64_t begin_by = 0;  // 0: none
  bool is_dead_letter = false;
  std::string former_key{};

  [[nodiscard]] static options of(std::span<const std::byte> properties);
};

// A call or a reply, decoded once. Its views point into the properties, and are empty for a property that is absent.
struct call : options {
  std::string_view type{}, correlation{}, reply_to{};

  [[nodiscard]] static call of(std::span<const std::byte> properties);
  // Returns true for the answer to a poll that found no reply.
  [[nodiscard]] bool is_pending() const noexcept { return type == pending_type || type == unknown_type; }
};

}  // namespace posthorn::requests
