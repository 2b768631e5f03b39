// The turn of a run reaches its workers and its functions through these interfaces. durable/workers/node_side/ implements
// both, and local_functions.hpp the first.
//
// Threads   the handler's. Times are in milliseconds.
#pragma once

#include "durable/calls/call_heartbeat.hpp"
#include "durable/calls/open_call.hpp"
#include "durable/outputs/attempt_output.hpp"
#include "durable/workflows/run_code.hpp"

namespace posthorn::workflows {

class run_history;
struct step_state;

// The actor keeps the call of a function in memory while a message of the run waits for it.
struct function_call {
  function_call(node_context& node, calls::carrier& by, const calls::record& earlier)
      : attempts{node, by, earlier} {}
  virtual ~function_call() { set_writer(nullptr); }
  function_call(const function_call&) = delete;
  function_call& operator=(const function_call&) = delete;

  // Call it only after an attempt has succeeded.
  [[nodiscard]] virtual value_ptr result() const = 0;
  // Replaces the attempt that may write. Later writes of the previous attempt are dropped.
  void set_writer(std::shared_ptr<calls::attempt> next) {
    if (writer) writer->output->close();
    writer = next && next->output ? std::move(next) : nullptr;
  }

  calls::open_call attempts;
  std::string stop_reason{};                  // is set if a replay has not reached the function
  std::optional<call_heartbeat> heartbeat{};  // the last one
  bool is_result_in_order = false;            // its message follows all that came before the result
  std::shared_ptr<calls::attempt> writer{};   // the last attempt, if it has an output
};

class function_host {
public:
  virtual ~function_host() = default;

  // The history lives as long as the turn.
  virtual void begin_turn(run_history& history) = 0;
  // Returns the final state of a step of a compensating run, or null if the turn has to read the history for it.
  [[nodiscard]] virtual const step_state* settled_step(std::uint32_t step) const = 0;
  // Returns true if the turn has to return now. It leaves no trace, and runs again later.
  [[nodiscard]] virtual bool is_waiting() const = 0;

  // In the rest, `id` is the correlation id of the step.
  [[nodiscard]] virtual function_call& call_of(const std::string& id, std::uint32_t step) = 0;
  [[nodiscard]] virtual std::size_t call_count() const = 0;
  // Returns a function by which any thread makes the actor check its calls.
  [[nodiscard]] virtual std::function<void()> waker() = 0;
  // Without `code`, a replay of the history finds the function.
  virtual void start_attempt(const std::string& id, const step_spec& spec, calls::limit_use limit,
                             const run_code* code) = 0;
  // Sets `is_waiting`. The turn's message comes again when the call has news.
  virtual void await_attempts(const std::string& id) = 0;
  // These two take effect if the turn succeeds.
  virtual void mark_applied(function_call& call) = 0;
  virtual void forget_attempts(const std::string& id) = 0;
};

class run_host : public function_host {
public:
  static constexpr std::size_t value_size_max = std::size_t{16} << 20;

  // A probe only replays.
  [[nodiscard]] virtual std::unique_ptr<run_code> make_code(bool is_probe) = 0;
  // Returns the time of this turn's events. It stays the same when the turn runs again.
  [[nodiscard]] virtual std::int64_t event_time() const = 0;
  // Returns true if earlier messages are parked until the code answers.
  [[nodiscard]] virtual bool is_behind() const = 0;
  // The run needs no answer from its code any more.
  virtual void leave_code() = 0;
};

}  // namespace posthorn::workflows
