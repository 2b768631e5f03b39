// Decides about the attempts of one call: of an activity on threads, in workers or in AMQP consumers, or of the function
// of a step (docs/services/activities.md, ADR 45). Events go in, and each returns what the call's owner does
// next.
//
//   idle --on_due: start--> running --on_end: succeed, reject or fail--> ended
//     ^--------on_end: retry or repeat---'        `on_cancel` is possible in each phase, and may be repeated.
//
// An attempt is *overdue* if it has ended for the call, but its code runs on. It is *lost* if no end will be reported.
//
// 1. Only an attempt that has failed uses up an attempt. A lost one does not.
// 2. A rejection proves that the call had no effect only if no other attempt may have started.
// 3. A cancelled call closes only when no attempt is running or overdue, and each lost one was asked to stop. If one was
//    lost, the outcome is unknown.
// 4. An attempt that has returned is never repeated, even if its result cannot be stored.
// 5. A call that keeps losing its workers is isolated for a *trial* at the start of each attempt, and then fails.
//
// Threads   a plain value. Times are in milliseconds, by the node's clock for durations.
#pragma once

#include "durable/kinds/call_options.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <typeinfo>

namespace posthorn::calls {

// A turn or a call is poison when it has lost this many workers, the last one while it ran alone.
inline constexpr std::uint32_t losses_max = 4;
[[nodiscard]] std::string poison_reason();
inline constexpr std::int64_t trial_min = 1000;

struct policy {
  std::uint32_t attempts = 1;
  std::int64_t retry_min = 0, retry_max = 0;
  std::int64_t timeout = 0, heartbeat_timeout = 0;  // The carrier measures these. 0: none.
  double jitter = 0;  // A delay is longer by up to this part, which `seed` chooses.
  std::uint64_t seed = 0;
  std::int64_t stop_time = 0;              // A worker has asked an attempt to stop this long after its loss.
  std::uint32_t overdue_max = UINT32_MAX;  // With this many overdue attempts, no further one starts.
  std::string_view defect{};               // planted by a test

  // Returns the policy in which the call's own options replace those of its activity.
  [[nodiscard]] policy with(const call_options& own) const;
};

// The record of the earlier attempts of a call.
struct record {
  std::uint32_t failed = 0, lost = 0, overdue = 0;
  std::int64_t stop_by = 0;  // All lost attempts were asked to stop by then. 0: none was lost.
  bool may_have_effect = false;
  // These count since the last attempt that ended in order.
  std::uint32_t crashes = 0, suspicion = 0, failed_trials = 0, empty_ends = 0;
  std::int64_t trial = 0;
};

// A carrier reports this when an attempt has ended for its call.
struct attempt_end {
  enum class type : std::uint8_t {
    done,
    rejected,
    unstorable,   // It has returned a result that cannot be stored.
    failed,       // It has thrown, timed out or missed a heartbeat.
    empty,        // Its code has ended without a result.
    crashed,      // It was lost with its worker, and may be the cause.
    interrupted,  // It was lost with a link or a node.
    unstarted,
  };
  type what = type::done;
  std::string reason{};
  std::int64_t ran_for = 0;
  const std::type_info* thrown = nullptr;  // is set if C++ code in this process has thrown
  std::int64_t retry_after = 0;            // A failure has asked for this delay. 0: the policy decides.
};

enum class permit_state : std::uint8_t { needless, missing, claiming, held };

struct decision {
  enum class type : std::uint8_t {
    wait,  // for the next event, or `until` if that is not 0
    start,
    ask_for_permit,
    repeat,  // The call is due again at once.
    retry,   // It is due again at `until`, and has one more failure.
    succeed,
    reject,
    fail,
    // Only a cancelled call gets these.
    stop,  // Ask the running attempt to stop, and wait.
    close,
    close_unknown,
  };
  type what = type::wait;
  std::int64_t until = 0;
  std::string reason{};
  bool is_poison = false;
};

class call {
public:
  explicit call(const record& earlier = {}, bool is_running = false)
      : so_far_{earlier}, is_{is_running ? phase::running : phase::idle} {}

  [[nodiscard]] decision on_due(permit_state permit, std::int64_t now);
  // A result or a rejection also counts if the call is not running, because it may be that of an earlier attempt.
  [[nodiscard]] decision on_end(const attempt_end& how, bool is_overdue, std::int64_t now);
  void on_overdue_end(bool is_lost, std::int64_t now);
  // An attempt may have started without this value's knowledge, as under an earlier leader. `stop_by` is 0 if its end is certain.
  void on_unseen_attempt(std::int64_t stop_by);
  // Returns true if the running attempt has to stop. Its failure then does not count.
  [[nodiscard]] bool on_permit_lost();
  [[nodiscard]] decision on_cancel(std::int64_t now);
  // The call is delivered again by a mailbox, whose count includes the failures of the owner's turns.
  void on_failures_counted(std::uint32_t count);

  [[nodiscard]] const record& so_far() const noexcept { return so_far_; }
  [[nodiscard]] bool is_idle() const noexcept { return is_ == phase::idle && !is_cancelled_; }
  [[nodiscard]] bool is_running() const noexcept { return is_ == phase::running; }
  [[nodiscard]] bool is_cancelled() const noexcept { return is_cancelled_; }
  // Returns true if the code of an attempt may run on, although the call no longer waits for it.
  [[nodiscard]] bool has_open_ends() const noexcept { return so_far_.overdue != 0 || so_far_.stop_by != 0; }

  policy rules{};

private:
  enum class phase : std::uint8_t { idle, running, succeeded, failed };

  [[nodiscard]] decision on_crash(std::int64_t ran_for);
  [[nodiscard]] decision on_failure(std::string reason, std::int64_t now, std::int64_t retry_after = 0);
  [[nodiscard]] decision finish(decision::type how, std::string reason);
  void note_loss(std::int64_t now);

  record so_far_;
  phase is_;
  bool is_cancelled_ = false, has_lost_permit_ = false;
  std::int64_t blocked_until_ = 0;  // 0 unless it waits for an overdue attempt to end
};

}  // namespace posthorn::calls
