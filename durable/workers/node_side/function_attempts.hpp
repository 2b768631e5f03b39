// Carries the attempts of one run's functions to workers, as `step` tasks.
//
// Many parallel steps, or many compensations, share one copy of the history. Their tasks name it, so that a worker
// replays it only once.
//
// Threads   the actor's.
#pragma once

#include "durable/workers/node_side/remote_execution.hpp"
#include "durable/workers/node_side/task_attempts.hpp"
#include "durable/workflows/function_host.hpp"

#include <utility>

namespace posthorn::workers {

class function_attempts final : public workflows::function_host {
public:
  // Returns where the code runs. Without a grant, the worker gets the history.
  using place_finder = std::function<execution_place(const workflows::run_code* code)>;
  // A worker has delivered the result of a function to its execution, which saves a `run` task.
  struct advance {
    std::string id;
    grant_id previous = 0;
    std::int64_t at = 0;
    std::uint64_t fingerprint = 0;  // of the `run_question` for that delivery
  };

  function_attempts(task_channel& channel, place_finder place_of);
  ~function_attempts() override { calls_.clear(); }

  void start_attempt(workflows::function_call& call, const std::string& id, const workflows::step_spec& spec,
                     calls::limit_use limit, const workflows::run_code* code) override;
  // Starts the first attempt of an open function without a turn. Returns false if only a turn can go on, as when the
  // function needs a permit, or has had an attempt.
  [[nodiscard]] bool try_dispatch(workflows::function_call& call, const std::string& id,
                                  const workflows::step_spec& spec, const workflows::run_code& code,
                                  const trace_context* trace);
  // The functions that a replay did not reach are tried again. Returns true if the code hung in that replay.
  bool drop_stopped();
  // Returns false while the store does not know what became of an attempt that has timed out.
  [[nodiscard]] bool at_rest() const;
  // Returns true if one of many parallel steps has not found the execution of this grant. Call it before `on_event`.
  [[nodiscard]] bool misses_execution(const task_event& event, grant_id previous) const;
  // Returns false if the event is about another task.
  bool on_event(task_event& event);
  // Returns the advance that the last event has reported, if any.
  [[nodiscard]] std::optional<advance> take_advance() { return std::exchange(advance_, std::nullopt); }

private:
  struct function : workflows::function_call {
    using function_call::function_call;
    [[nodiscard]] workflows::value_ptr result() const override { return last_result; }

    workflows::value_ptr last_result{};
    std::string name{};
    bool needs_history = false;
  };
  struct attempt : calls::attempt {
    std::string function;
    grant_id previous = 0;
    history_pages pages{};
    call_heartbeat last{};
    std::uint32_t advanced_step = 0;  // is set if the task has "mayAdvance"
    std::uint32_t unread_step = 0;    // is set until the worker first reads a shared history
    std::uint64_t result_type = 0;
    bool is_compensation = false;
  };

  std::unique_ptr<workflows::function_call> make_call(calls::record earlier,
                                                      const delivery& message) override;
  void on_woken(workflows::function_call& call) override;
  [[nodiscard]] std::uint64_t id_of_shared();
  void submit(function& own, const std::string& id, const workflows::step_spec& spec, calls::limit_use limit,
              const execution_place& place, const trace_context* trace);
  void add_history(const workflows::step_spec& spec, attempt& next, item& task);
  void on_read(attempt& current, const task_event& read);
  void add_heartbeats(const calls::record& so_far, const workflows::step_spec& spec, attempt& next,
                      item& task) const;
  void on_progress(function& own, attempt& current, const fields& given);
  void on_item(function& own, attempt& ended, const task_event& event);
  void take_result(function& own, const attempt& ended, const fields& given);

  task_channel& channel_;
  const place_finder place_of_;
  task_attempts tasks_{channel_, "attempt"};
  std::optional<advance> advance_;
};

}  // namespace posthorn::workers
