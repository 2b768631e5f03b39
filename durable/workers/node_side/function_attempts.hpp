// The attempts of one run's functions that are in workers, and their results until a turn has taken them.
// durable/workflows/run_attempts.cpp decides what follows from them. A function is known by its step's correlation id.
//
// Threads   the actor's.
#pragma once

#include "durable/workers/node_side/remote_execution.hpp"
#include "durable/workers/node_side/task_channel.hpp"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/run_host.hpp"

#include <atomic>
#include <utility>

namespace posthorn::workers {

class function_attempts {
public:
  struct request {
    const workflows::step_spec& spec;
    std::uint32_t earlier;  // attempts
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

  // The messages whose attempts have news go into `unparked`.
  function_attempts(task_channel& channel, std::vector<sequence_range>& unparked);
  ~function_attempts() { drop_permits(); }
  function_attempts(const function_attempts&) = delete;
  function_attempts& operator=(const function_attempts&) = delete;

  // `at` is the message that asks.
  [[nodiscard]] workflows::attempt_status status_of(const std::string& id, sequence at, bool had_overdue);
  // See `run_host::claim_permit`.
  [[nodiscard]] permits::permit::state claim_permit(const std::string& id, const envelope& message);
  // Resumes the functions whose claims have ended, and aborts those that have lost their permits.
  void check_permits();
  // The actor ends. The permits of attempts that may still be running expire with their leases.
  void drop_permits();
  void start(const std::string& id, const request& what);
  void abort(const std::string& id);
  void park(const std::string& id, sequence at) { functions_.at(id).parked.push_back({at, at}); }
  void drop_result(const std::string& id) { functions_.at(id).status.result.reset(); }
  // The functions that a replay did not reach are tried again.
  void drop_stopped();
  void forget(const std::string& id);
  void clear();
  // Returns true if one of many parallel steps has not found the execution of this grant. Call it before `on_event`.
  [[nodiscard]] bool misses_execution(const task_event& event, grant_id previous) const;
  // Returns false if the event is about another task.
  bool on_event(task_event& event);
  // Returns the advance that the last event has reported, if any.
  [[nodiscard]] std::optional<advance> take_advance() { return std::exchange(advance_, std::nullopt); }

private:
  struct function {
    workflows::attempt_status status{};
    grant_id current = 0;
    std::set<grant_id> overdue{};
    std::int64_t timeout = 0, heartbeat_timeout = 0;
    bool needs_history = false, has_timed_out = false;
    std::vector<sequence_range> parked{};
    std::shared_ptr<permits::permit> permit{};  // of the next or the current attempt
    std::uint64_t claimed_offer = 0;
  };
  struct attempt {
    std::string id;
    grant_id previous = 0;
    history_pages pages{};
    std::shared_ptr<permits::permit> permit{};
    call_heartbeat last{};
    std::string failure{};            // is set if the attempt was aborted for an invalid heartbeat
    std::uint32_t advanced_step = 0;  // is set if the task has "mayAdvance"
  };

  [[nodiscard]] history_pages pages_for(const request& what);
  void add_heartbeats(function& own, const request& what, attempt& next, item& task) const;
  void on_progress(function& own, attempt& current, const fields& given);
  void end_current(function& own, const task_event& event, const attempt& ended);
  [[nodiscard]] workflows::attempt_result result_of(const attempt& ended, const fields& given);
  void unpark(function& own);
  void finish(grant_id grant);

  task_channel& channel_;
  std::vector<sequence_range>& unparked_;
  // An earlier leader, or this node before a restart, may have started attempts for the messages up to this one.
  const sequence inherited_;
  const std::int64_t woke_at_;
  std::map<std::string, function> functions_;
  std::map<grant_id, attempt> attempts_;
  std::optional<advance> advance_;
  std::shared_ptr<std::atomic<bool>> has_permit_news_;  // null before the first claim
  // Parallel steps share one copy of the history.
  history_ptr::weak_type shared_history_;
  std::uint64_t shared_nonce_ = 0;
  std::uint32_t shared_steps_ = 0;
};

}  // namespace posthorn::workers
