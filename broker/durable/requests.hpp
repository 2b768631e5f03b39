// The headers and message types by which a caller controls a request to a durable actor, and learns how it ended.
// All of these types have JSON bodies. docs/applications.md describes them for clients.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace posthorn::requests {

// With this header (true), each request gets a reply: `done_type` if its handler neither replies nor defers the
// reply, and `error_reply_type` if the request is dead-lettered.
inline constexpr std::string_view reply_always_header = "x-reply-always";
// The actor handles one request per key, and answers repetitions with the first reply. It implies the header above.
inline constexpr std::string_view key_header = "x-idempotency-key";
inline constexpr std::size_t key_size_max = 200;
inline constexpr std::chrono::hours key_retention{24};
// A reply with this header (true) is dropped if the receiving kind has no handler for it.
inline constexpr std::string_view optional_header = "x-optional";
// A reply with this header (true) comes from `turn.reply` with a deferred handle.
inline constexpr std::string_view deferred_header = "x-deferred-reply";
// The call of an activity is abandoned at this time, in milliseconds since 1970.
inline constexpr std::string_view deadline_header = "x-deadline";

inline constexpr std::string_view done_type = "posthorn.done";
// The key was used before, with another message.
inline constexpr std::string_view conflict_type = "posthorn.conflict";
// Asks for the reply that is recorded under the key, without waiting. The answer is that reply, or one of the
// next two.
inline constexpr std::string_view poll_type = "posthorn.poll";
inline constexpr std::string_view pending_type = "posthorn.pending", unknown_type = "posthorn.unknown";

// Cancels the run of a workflow, or the call of an activity that has the same sender and correlation id.
inline constexpr std::string_view cancel_type = "posthorn.cancel";
inline constexpr std::string_view retry_type = "posthorn.retry";
// A query for the steps of a run: {"after": NUMBER, "count": NUMBER}.
inline constexpr std::string_view steps_type = "posthorn.steps";
// Workflow kinds have an index of this name, with the state of each run.
inline constexpr std::string_view run_state_index = "state";

// A kind's handler of this type gets all messages whose correlation id belongs to one of the actor's steps.
inline constexpr std::string_view step_reply_type = "posthorn.reply";
// The reminder of a step.
inline constexpr std::string_view due_type = "posthorn.due";

// The correlation ids of steps, and those of deferred replies to requests with a key, start with these.
inline constexpr std::string_view step_prefix = "posthorn.step.", key_prefix = "posthorn.key.";
// Returns such an id. It names its actor, because others may pass it on with messages of their own.
[[nodiscard]] std::string correlation_for(std::string_view actor, std::string_view prefix,
                                          std::string_view rest);
// Returns the `rest` of such an id, or nothing if it has another prefix or belongs to another actor.
[[nodiscard]] std::string_view rest_of(std::string_view correlation, std::string_view actor,
                                       std::string_view prefix);

// The headers above, as one message has them.
struct options {
  bool replies_always = false, is_optional = false, is_deferred = false;
  std::string key{};
  std::int64_t deadline = 0;  // 0: none

  [[nodiscard]] static options of(std::span<const std::byte> properties);
};

}  // namespace posthorn::requests
