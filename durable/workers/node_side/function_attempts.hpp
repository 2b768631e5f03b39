// The calls of one run's functions, and their `step` tasks. durable/workflows/run_attempts.cpp applies the decisions about
// them. A function is known by its step's correlation id.
//
// Many parallel steps, or many compensations, share one copy of the history. Their tasks name it, so that a worker
// replays it only once.
//
// Threads   the actor's.
#pragma once

#include "durable/workers/node_side/remote_execution.hpp"
#include "durable/workers/node_side/task_attempts.hpp"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/run_host.hpp"
#include "durable/workflows/step_states.hpp"

#include <atomic>
#include <utility>

namespace posthorn::workers {

class function_attempts {
public:
  struct request {
    const workflows::step_spec& spec;
    execution_place place;  // without a grant, the worker gets the history
    const workflows::run_history& history;
    const raw_turn& turn;
  };
  // A worker has delivered the result of a function to its execution, which saves a `run` task.
  struct advance {
    std::string id;
    grant_id previous = 0;
    std::int64_t at = 0;
    std::uint64_t fingerprint = 0;  // of the `run_question` for that delivery
  };

  // The messages whose calls have news go into `unparked`.
  function_attempts(task_channel& channel, std::vector<sequence_range>& unparked);

  // Call it before the turn changes the history, because that turn may fail.
  void begin_turn(const workflows::run_history& history);
  // See `run_host`.
  [[nodiscard]] const workflows::step_state* settled_step(const workflows::run_history& history,
                                                          std::uint32_t step) const;
  // See `run_host`. `at` is the message that asks.
  [[nodiscard]] workflows::function_call& call_of(const std::string& id, sequence at, std::uint32_t step,
                                                  const workflows::run_history& history);
  [[nodiscard]] std::function<void()> waker();
  void start(const std::string& id, const request& what, calls::limit_use limit);
  void park(const std::string& id, sequence at) { functions_.at(id).parked.push_back({at, at}); }
  // Resumes the calls for which a `waker` was called.
  void poll();
  void collect_outputs(std::vector<outputs::due_part>& to);
  // The functions that a replay did not reach are tried again. Returns true if the code hung in that replay.
  bool drop_stopped();
  void forget(const std::string& id);
  void clear();
  // Returns false while the store does not know what became of an attempt that has timed out.
  [[nodiscard]] bool at_rest() const;
  // Returns true if the history has all that is known of the calls, apart from their current attempts.
  [[nodiscard]] bool is_all_stored() const;
  [[nodiscard]] std::size_t count() const noexcept { return functions_.size(); }
  // The actor ends.
  void close();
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
    bool needs_history = false, has_hung = false, had_overdue = false;
    std::vector<sequence_range> parked{};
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
  struct shared_history {
    history_ptr entries;
    std::vector<workflows::step_state> steps;
    std::uint64_t nonce = 0, id = 0;
    bool is_for_compensations = false;  // All steps of the code had ended when it was read.
  };

  void share(const workflows::run_history& history, bool is_for_compensations);
  void add_history(const request& what, attempt& next, item& task);
  void on_read(attempt& current, const task_event& read);
  void add_heartbeats(const calls::record& so_far, const request& what, attempt& next, item& task) const;
  void on_progress(function& own, attempt& current, const fields& given);
  void on_item(function& own, attempt& ended, const task_event& event);
  void take_result(function& own, const attempt& ended, const fields& given);
  void unpark(function& own);

  task_channel& channel_;
  std::vector<sequence_range>& unparked_;
  // An earlier leader, or this node before a restart, may have started attempts for the messages up to this one.
  const sequence inherited_;
  const std::int64_t inherited_stop_;
  task_attempts tasks_{channel_, "attempt"};
  std::map<std::string, function> functions_;
  std::optional<advance> advance_;
  std::shared_ptr<std::atomic<bool>> is_woken_;   // null before the first `waker`
  std::unique_ptr<const shared_history> shared_;  // may be null
};

}  // namespace posthorn::workers
