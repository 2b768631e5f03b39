// The turn of a run reaches its workers through this interface. durable/workers/node_side/ implements it.
//
// Threads   the handler's. Times are in milliseconds.
#pragma once

#include "durable/activities/call_heartbeat.hpp"
#include "durable/controls/limits/permits.hpp"
#include "durable/workflows/run_code.hpp"

namespace posthorn::workflows {

class run_history;

struct attempt_result {
  enum class type : std::uint8_t { done, rejected, failed, lost, stopped };
  type what = type::done;
  value_ptr result{};
  std::string reason{};
};

// The actor keeps this status of a function's attempts in memory.
struct attempt_status {
  bool is_running = false;   // an attempt waits for a worker, or runs
  bool has_overdue = false;  // an attempt has timed out, and has not ended
  bool may_have_started = false;
  std::int64_t unsure_until = 0;  // a lost attempt may be running until then, by the clock for durations
  std::optional<attempt_result> result{};
  std::optional<call_heartbeat> heartbeat{};  // the last one
};

class run_host {
public:
  static constexpr std::size_t value_size_max = std::size_t{16} << 20;

  virtual ~run_host() = default;

  // The history lives as long as the turn.
  virtual void begin_turn(run_history& history) = 0;
  // A probe only replays.
  [[nodiscard]] virtual std::unique_ptr<run_code> make_code(bool is_probe) = 0;
  // Returns the time of this turn's events. It stays the same when the turn runs again.
  [[nodiscard]] virtual std::int64_t event_time() const = 0;
  // Throws `turn_waits` if earlier messages are parked until the code answers.
  virtual void keep_order() const = 0;
  // Returns true if the turn has to return now. It leaves no trace, and runs again later.
  [[nodiscard]] virtual bool is_waiting() const = 0;
  // The run needs no answer from its code any more.
  virtual void leave_code() = 0;

  // In the rest, `id` is the correlation id of the step. `had_overdue` is what the store knows.
  [[nodiscard]] virtual attempt_status attempts_of(const std::string& id, bool had_overdue) = 0;
  // Returns the state of the permit for the next attempt. Without one, it claims the offer that this turn has got, if any.
  [[nodiscard]] virtual permits::permit::state claim_permit(const std::string& id) = 0;
  // Without `code`, the worker gets the history.
  virtual void start_attempt(const std::string& id, const step_spec& spec, std::uint32_t earlier,
                             const run_code* code) = 0;
  virtual void abort_attempt(const std::string& id) = 0;
  // Sets `is_waiting`. The turn's message comes again when the status has changed.
  virtual void await_attempts(const std::string& id) = 0;
  // These two take effect if the turn succeeds.
  virtual void drop_result(const std::string& id) = 0;
  virtual void forget_attempts(const std::string& id) = 0;
};

}  // namespace posthorn::workflows
