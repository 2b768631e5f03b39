// The steps of a workflow, and the entries in which a run's history records them.
//
// Threads   plain values. The enumerators are stored.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>
#include "access/id_reuse.hpp"
#include "durable/kinds/call_options.hpp"

namespace posthorn::workflows {

// A flat Cap'n Proto message that is safe to read. With the type 0, the body is the text of a plain value.
// The values of a run in TypeScript or Python are JSON instead.
struct value {
  std::uint64_t type = 0;
  std::vector<std::byte> body{};
  std::string json_type{};  // if set, the body is JSON of this type, and `type` is a hash of this name
  std::string sender{};     // of a signal or an update, as durable/workflows/run_senders.hpp describes it
};
using value_ptr = std::shared_ptr<const value>;

// Returns a JSON value of this type.
[[nodiscard]] value json_value_of(std::string_view type, std::span<const std::byte> body);

enum class step_kind : std::uint8_t {
  // These wait for an outcome.
  ask = 0,
  call = 1,
  child = 2,
  sleep = 3,
  signal = 4,
  compensate = 5,
  // These are over when they are recorded.
  send = 6,
  publish = 7,
  run = 8,
  version = 9,
  on_failure = 10,
  // It runs a function of the code outside of the turn. It waits for an outcome.
  function = 11,
  // It waits like a signal, for a request that the code answers.
  update = 12,
  answer = 13,
  // It stays open until the run is cancelled. Its end starts the clean-up code.
  on_cancel = 14,
  // It appends its input to an output, and is over then. The history does not keep the input.
  write = 15,
};
struct step_traits {
  std::string_view name;
  bool has_outcome = false;
  bool is_sent = false;         // its start needs a message or a reminder
  bool is_cancellable = false;  // its receiver stops when the step is withdrawn
};

// By `step_kind`.
inline constexpr std::array<step_traits, 16> step_table{{{"ask", true, true},
                                                         {"call", true, true, true},
                                                         {"child", true, true, true},
                                                         {"sleep", true, true},
                                                         {"signal", true, true},
                                                         {"compensate", true, true},
                                                         {"send", false, true},
                                                         {"publish", false, true},
                                                         {"run"},
                                                         {"version"},
                                                         {"on_failure"},
                                                         {"function", true, true, true},
                                                         {"update", true, true},
                                                         {"answer"},
                                                         {"on_cancel", true},
                                                         {"write"}}};

[[nodiscard]] constexpr step_traits traits_of(step_kind kind) noexcept {
  const auto index = static_cast<std::size_t>(kind);
  return index < step_table.size() ? step_table[index] : step_traits{"unknown"};
}
[[nodiscard]] constexpr bool has_outcome(step_kind kind) noexcept { return traits_of(kind).has_outcome; }
// Returns true if the step waits for a message from anybody.
[[nodiscard]] constexpr bool reads_inbox(step_kind kind) noexcept {
  return kind == step_kind::signal || kind == step_kind::update;
}
// Returns true if the code may await the step again after its withdrawal. The step then keeps its deadline.
[[nodiscard]] constexpr bool is_resumable(step_kind kind) noexcept {
  return kind == step_kind::sleep || reads_inbox(kind);
}
// Returns true if a replay gives the code the input of the step.
[[nodiscard]] constexpr bool records_value(step_kind kind) noexcept {
  return kind == step_kind::run || kind == step_kind::version;
}
// Returns true if the step acts outside of the run.
[[nodiscard]] constexpr bool has_effect(step_kind kind) noexcept {
  return traits_of(kind).is_sent && !is_resumable(kind);
}
[[nodiscard]] std::string_view to_string(step_kind kind) noexcept;

// How a function is retried. Times are in milliseconds.
struct function_policy {
  std::uint32_t attempts = 10;
  std::int64_t retry_min = 100, retry_max = 60'000;
  std::int64_t timeout = 0;  // of one attempt; 0: none
};

// The last date of a sleep is the end of the year 9999.
inline constexpr std::int64_t until_max = 253'402'300'799'999;

struct step_spec {
  step_kind kind = step_kind::ask;
  std::string name{};  // the receiver, the exchange, the type of a signal, or the name of a value
  value_ptr input{};
  std::uint64_t result_type = 0;       // 0: any reply
  std::chrono::milliseconds limit{0};  // the length of a sleep, or a timeout; 0: none
  std::string routing_key{};
  // The run sets these three when it starts the step.
  std::uint64_t call_id = 0;    // makes the idempotency key of a call or a compensation; 0: none
  std::int64_t started_at = 0;  // the time of its `started` entry
  std::string receiver{};  // the queue of an activity, which a split would change; the name given to a child;
                           // in `begun`, the sender who has started the run, if that is a user
  std::uint32_t function_step = 0;  // the step at which the code has given the function; 0: it is a message
  std::uint32_t undoes = 0;         // the step on whose outcome this compensation depends; 0: none
  bool has_undo = false;            // such a compensation depends on this step
  function_policy policy{};

  call_options options{};           // A function takes its retries and its timeout from `policy`.
  std::optional<id_reuse> reuse{};  // the policy of a child
  std::int64_t until = 0;           // the date at which a sleep ends; 0: it ends after `limit`
  std::uint32_t answers = 0;        // the update that an answer belongs to
  std::string refusal{};            // the reason if the answer refuses its update
  // A child from before the cut of a reset keeps the `undone_at` that its run had then.
  std::optional<std::int64_t> undone_at{};
  bool is_repeat = false;  // A retry has given it the `call_id` of a call that may have had its effect.

  // A replay compares the hash of the step's arguments if the code has the same revision. 0: there is none.
  std::uint32_t digest = 0;
  std::uint32_t release = 0;  // a hash of the release whose code has made the digest; 0: unknown
  std::uint16_t revision = 0;
  std::int64_t due = 0;           // the date at which `limit` passes, if the code has given it
  std::int64_t due_on_clock = 0;  // the run sets it: the same by `run_clock`; 0 in the steps of 0.4

  std::int64_t delay = 0;    // that of a send, in milliseconds
  bool is_detached = false;  // The child is never cancelled.

  bool reconciles = false;  // The code deals with its failure. The store has only `is_undone_early`.
  bool unwinds = false;     // The code gets a cancellation that comes while this step is open.
  std::uint8_t rules = 0;   // the version of the rules that a worker's SDK applies to it
  // The run sets these two when it starts the step. The steps of 0.5 lack them.
  bool is_undone_early = false;  // Its undo runs unless the code gets its success.
  std::uint32_t rank = 0;        // A message goes to the first of the waits with the highest rank.

  // Returns true if its receiver stops when the step is withdrawn.
  [[nodiscard]] bool is_cancellable() const noexcept {
    return traits_of(kind).is_cancellable && !is_detached;
  }
  [[nodiscard]] bool has_deadline() const noexcept { return kind == step_kind::sleep || limit.count() > 0; }
  [[nodiscard]] bool is_function() const noexcept { return function_step != 0; }
  [[nodiscard]] bool has_options() const noexcept {
    return options != call_options{} || reuse || until != 0 || answers != 0 || undone_at || delay != 0 ||
           is_detached;
  }
};

enum class step_end : std::uint8_t {
  done = 0,
  failed = 1,
  timed_out = 2,
  withdrawn = 3,
  // The code never sees these.
  unknown = 4,
  skipped = 5,
  retried = 6,
};
[[nodiscard]] std::string_view to_string(step_end end) noexcept;

struct step_outcome {
  step_end end = step_end::done;
  value_ptr result{};
  std::string reason{};
  bool is_refusal = false;    // The receiver has refused the request.
  bool is_repeat = false;     // Before that refusal, another attempt may have had its effect.
  bool is_handled = false;    // The receiver has succeeded, but its reply is missing or unusable.
  bool is_exception = false;  // The receiver's error reply quotes an exception.

  [[nodiscard]] bool proves_effect() const noexcept { return end == step_end::done || is_handled; }
};

// The reason of an unknown outcome after the loss of an attempt.
inline constexpr std::string_view unconfirmed_reason = "an attempt was lost, so its end is not confirmed";

// The reason of a withdrawal that the run makes at its end, and not its code.
inline constexpr std::string_view run_ended_reason = "the run has ended";

struct history_entry {
  // A `late` entry says what became of a step after it had ended for the code. Replays ignore it.
  // A `noted` entry sets the `note` of the step's end, or of the input. `run_history::read` applies it, and leaves it out.
  enum class event : std::uint8_t { begun = 0, started = 1, ended = 2, late = 3, noted = 4 };

  event what = event::begun;  // the first entry is `begun`, and its `spec.input` is the input of the run
  std::uint32_t step = 0;     // counted from 1; an `ended` with 0 cancels code that has no step `on_cancel`
  std::int64_t at = 0;
  step_spec spec{};  // the store does not keep it for `ended`
  step_outcome outcome{};
  bool is_closing = false;  // the ended step may still be running, and a `late` entry follows
  // The code that this entry resumes can await the loser of an `any` again. In version 0.3, that wait ended at once.
  bool resumes_losers = false;
  // The date from which an event counts. If it is 0, the code that the entry resumes follows the rules of 0.4.
  std::int64_t since = 0;
  std::string note{};  // JSON that says how the code has read the value; only the code interprets it
  // The code has not run from this entry to its next wait, because it has stopped or was reset.
  bool is_unfinished = false;
  // The code does not get this end before the step is undone. A second `ended` entry follows.
  bool is_held = false;

  // Returns true for an outcome that came from outside, and resumed the code.
  [[nodiscard]] bool is_delivery() const noexcept {
    return what == event::ended && outcome.end != step_end::withdrawn && !is_held;
  }
  // Returns true for an entry that a replay leaves out.
  [[nodiscard]] bool is_hidden() const noexcept {
    return what == event::late || is_held ||
           (outcome.end == step_end::withdrawn && outcome.reason == run_ended_reason);
  }
};

}  // namespace posthorn::workflows
