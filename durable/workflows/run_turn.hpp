// One turn of a workflow's run. It passes a message to the run's execution, carries out the steps that the code
// starts, and records them. A failed or cancelled run is compensated from its history alone, without its code.
//
//   none --start--> running --the code returns--> completed
//                   running --the code fails, or cancel--> compensating --> failed or cancelled
//                   failed --retry--> compensating, for the compensations that have failed --> running
//                   running --cancel--> compensating --> running, for its clean-up code --> compensating --> cancelled
//                   running or ended --reset--> compensating, without compensations --> running
//                   running or compensating --terminate--> terminated
//
// A compensating run first waits for its closing steps, and then for one compensation at a time, which is its last
// step. The comments in the class say which file implements each part.
//
// The execution stays in the actor's memory between turns. It is taken out of there while a turn uses it, and
// rebuilt from the history if it is missing or does not fit the record.
//
// Threads   the handler's.
// Errors    `turn_error` fails the turn, and `run_stopped` keeps its message.
#pragma once

#include "durable/workflows/execution.hpp"
#include "durable/workflows/run_clock.hpp"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/run_host.hpp"
#include "durable/workflows/run_steps.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <string>

namespace posthorn::workflows {

struct workflow_definition {
  std::uint64_t input_type = 0;
  execution::body code{};
  std::chrono::milliseconds retention = std::chrono::days{7};
  id_reuse reuse = id_reuse::join;
  revision_map revisions{};
};

// Throws `run_stopped` if the code has crashed the node on the turn's message.
[[nodiscard]] std::unique_ptr<execution> make_execution(const raw_turn& turn,
                                                        const workflow_definition& workflow);

class run_turn {
public:
  static constexpr std::size_t callers_max = 100, signals_max = 10'000, updates_max = 1000;

  // A host takes the place of the workflow's code.
  run_turn(raw_turn& turn, const workflow_definition& workflow, run_host* host = nullptr);

  // Each turn calls one of these.
  void on_start(value input);
  // The body is that of a `requests::start_type`.
  void on_start_request(std::span<const std::byte> body);
  void on_join();
  void on_signal(const value& signal);
  void on_update(const value& update);
  // A reply to a step, or its reminder.
  void on_reply();
  // A run that has only joined this one cannot cancel it. Returns true if `from` is such a run, whose step then ends.
  [[nodiscard]] bool release_joiner(std::string_view from, std::string_view correlation);
  void on_cancel(const std::string& reason);
  void on_retry();
  // 0 stands for whatever the run waits for, or its first failed compensation.
  void on_skip(std::uint32_t step);
  void on_terminate(const std::string& reason);
  // Without a token, it only replies with the plan.
  void on_reset(std::uint32_t step, const std::string& token);

  // Returns why the run has stopped, or an empty text.
  [[nodiscard]] static std::string stop_reason(const raw_turn& turn);
  // Makes the run count as stopped, without a replay.
  static void set_stop_reason(raw_turn& turn, const std::string& reason);

private:
  struct kept_execution;

  // Its step is 0. It starts the code after a delay or a continuation, and forgets a run that has ended.
  static constexpr std::string_view run_reminder = "run";
  // A run that may still owe an undo is kept for at least this long.
  static constexpr std::chrono::milliseconds doubt_retention = std::chrono::days{30};

  // --- run_turn.cpp ---
  // `is_new` says that this turn has begun or rewritten the history.
  void with_execution(const std::function<void(run_code&)>& work, bool is_new = false);
  // The same for a turn that brings the outcome of a step. The code first gets the events that count before it.
  void with_execution_for_outcome(const std::function<void(run_code&)>& work);
  void use_execution(const std::function<void(run_code&)>& work, bool is_new, bool catches_up);
  [[nodiscard]] bool is_waiting() const { return turn_.waits() != turn_wait::none; }
  [[nodiscard]] std::unique_ptr<run_code> make_code(bool is_probe) const;
  [[nodiscard]] std::int64_t event_time() const {
    return host_ != nullptr ? host_->event_time() : turn_.now();
  }
  [[nodiscard]] bool is_in_cpp_worker() const {
    return host_ != nullptr && !turn_.context().kind.reads_only_json();
  }
  // Throws `unreadable_message` if the run's worker could not get the value.
  void check_size(const value& message) const;
  [[noreturn]] void stop_without_code(const std::string& why);
  void wake_later();
  void take_attributes(run_code& code);
  // Puts the signals that these steps have taken before those that wait.
  void return_signals(const std::set<std::uint32_t>& steps);
  void continue_as_new(value_ptr input);
  void close_step(const history_entry& closing, step_outcome how);
  void record_before_stop(run_code& code);
  // Without a seed, the steps get new idempotency keys.
  void begin_history(value_ptr input, std::uint64_t key_seed = 0);
  // Carries out what the code has done, and delivers up to `events_max` events that wait. It may leave the turn waiting.
  void advance(run_code& code, unsigned events_max = events_per_turn);
  void carry_out(run_code& code, std::vector<history_entry> entries);
  // Moves the value of the step to its output.
  void write_output(history_entry& start);
  void on_resend();
  void on_late_reply(const history_entry& closing, bool is_overdue);
  void forget_if_due();
  [[nodiscard]] step_outcome outcome_of_reply(const step_spec& spec) const;
  [[nodiscard]] bool has_defect(std::string_view name) const;

  // --- run_events.cpp ---
  struct waiting_event {
    std::uint32_t step = 0;
    std::int64_t time = 0;   // from which it counts, by `clock_`
    kept_message message{};  // has no content if the event is a deadline
  };
  // With a worker, the turn runs again for each event, so its cost grows with the square of their number.
  static constexpr unsigned events_per_turn = 16, events_before_outcome = 128;
  // Returns the kept message or the deadline that counts first among the open steps. The step is 0 if there is none.
  [[nodiscard]] waiting_event next_event(const run_code& code);
  [[nodiscard]] waiting_event next_message(const run_code& code);
  [[nodiscard]] waiting_event next_deadline(const run_code& code);
  // These two return false if the turn has to wait for a worker.
  [[nodiscard]] bool try_deliver(run_code& code, waiting_event event);
  [[nodiscard]] bool try_deliver(run_code& code, std::uint32_t step, step_outcome how, std::int64_t since);
  void on_due(run_code& code, std::uint32_t step);
  [[nodiscard]] static step_outcome outcome_at_deadline(const step_spec& spec);

  // --- run_start.cpp ---
  // Applies the policy to a run that exists, and erases that run if a new one replaces it. Returns false after a refusal.
  [[nodiscard]] bool admit_start(const value& input, id_reuse policy, std::uint64_t parent_continuations);
  [[nodiscard]] bool replace_run();
  [[nodiscard]] bool is_from_parent() const;
  [[nodiscard]] run_restart restart_for_parent();
  void begin_run(value input);
  void end_delay();
  [[nodiscard]] bool add_caller();
  void note_joiner();

  // --- run_messages.cpp ---
  // Keeps a signal or an update for the code. Returns false after a refusal.
  [[nodiscard]] bool keep_message(step_kind kind, const value& message);
  void offer_messages();
  void send_answer(const step_spec& answer);
  void fail_unanswered(std::string_view event);
  void fail_updates();
  void reply_with(const reply_address& caller, const value_ptr& result, raw_turn::reply_way way);
  void reply_json(std::string_view text);
  // Refuses the message, or dead-letters it if nobody waits for a reply.
  void decline(const std::string& why);

  // --- run_cleanup.cpp ---
  // Returns true if clean-up code would miss events that came before this turn.
  [[nodiscard]] bool must_defer_cancellation();
  void defer_cancellation(const std::string& why);
  void on_deferred_cancellation();
  void begin_cancellation(const std::string& why);
  void start_cleanup();
  void end_cleanup(const std::string& trouble);
  void skip_cleanup();

  // --- run_reset.cpp ---
  [[nodiscard]] std::string why_no_reset(const std::vector<history_entry>& entries, std::uint32_t step) const;
  void begin_reset(const std::vector<history_entry>& entries);
  void cut_history(const std::vector<history_entry>& entries);

  // --- run_attempts.cpp ---
  void use_local_functions();
  [[nodiscard]] function_call& call_of(std::string_view id, std::uint32_t step);
  void await_attempts(function_call& call);
  void on_attempt(const step_id& of);
  // Returns the outcome of an open function after its last attempt.
  [[nodiscard]] std::optional<step_outcome> next_attempt(std::uint32_t step, const step_spec& spec,
                                                         const run_code* code);
  [[nodiscard]] bool must_queue_result(function_call& call) const;
  void close_function(const history_entry& closing);

  // --- run_ending.cpp ---
  void on_reply_after_unknown(std::uint32_t step);
  void fail(const std::string& why);
  void compensate_next();
  void end_compensation(step_outcome how);
  void note_unresolved();
  // Returns why a failed or cancelled run must keep its history for a late undo, or an empty text.
  [[nodiscard]] std::string undo_in_doubt() const;
  void end(run_state how);
  // The code passes the errors of its steps on as text, so this looks for their texts in a reason.
  [[nodiscard]] requests::exception_mark find_exception(std::string_view reason) const;
  void tell_callers();
  void tell(const reply_address& caller, raw_turn::reply_way way);
  void retry(run_restart how);
  [[nodiscard]] bool restart();
  // Makes these entries the history, and sends their open steps again.
  void rewrite_history(std::vector<history_entry> entries);
  // Returns true if compensations or steps of clean-up code have started.
  [[nodiscard]] static bool is_undone(const std::vector<history_entry>& entries);
  void leave_code();
  // Returns true if it has refused the request.
  [[nodiscard]] bool refuse_if_missing();
  void refuse(const std::string& why) { turn_.reply_error(why); }

  raw_turn& turn_;
  const workflow_definition& workflow_;
  run_host* const host_;
  function_host* functions_ = nullptr;  // For code in the node, it is null until the run needs it.
  run_history history_;
  run_record& run_ = history_.record;
  run_steps steps_{turn_, history_};
  run_clock clock_{turn_};
  // The mailbox has no message from before this time, apart from the turn's own. So the deadlines before it have passed.
  std::int64_t horizon_ = clock_.arrival();
  std::int64_t first_deadline_ = 0;  // no open step has an earlier one
  std::uint32_t due_step_ = 0;       // the turn's message is the reminder of this step
};

}  // namespace posthorn::workflows
