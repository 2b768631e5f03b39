// The part of a run's turn that gives events to the code, and carries out the steps that the code starts.
//
// 1. The code gets the events in the order in which they count: a message from when it was stored, and a deadline from when
//    it was due. The mailbox has the messages in that order, but not the reminders, because a step that starts again sets
//    its reminder anew. So each turn first passes the deadlines before its message, and a reminder only makes a turn happen.
// 2. The code that stays in memory has seen exactly the history. Otherwise, the next turn replays that.
// 3. A run that has stopped takes no message that needs its code.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_clock.hpp"
#include "durable/workflows/run_ending.hpp"

namespace posthorn::workflows {

class run_driver : run_part {
public:
  static constexpr std::size_t signals_max = 10'000, updates_max = 1000;

  run_driver(const run_part& shared, run_callers& callers, run_ending& ending)
      : run_part{shared}, callers_{callers}, ending_{ending} {}

  // Keeps a signal or an update for the code. Returns false after a refusal.
  [[nodiscard]] bool keep_message(step_kind kind, const value& message);

  // The other public functions may leave the turn waiting. This one follows when the turn has begun or rewritten the history.
  void start_code();
  // These two deliver the events that wait. The second does so only if the code has begun.
  void resume();
  void offer_messages();
  // The turn's message is a reply to this step, or its reminder. Returns true if the step was open.
  [[nodiscard]] bool end_step(std::uint32_t step, const std::function<bool(const step_spec&)>& may_end);
  // Calls `work` when the code has got the events that count before the turn's message.
  void with_execution_for_outcome(const std::function<void(run_code&)>& work);
  // Returns null unless the step is open for the code, and has not ended for the run.
  [[nodiscard]] const step_spec* find_running(run_code& code, std::uint32_t step) const;
  // Only such work calls it. `since` is 0 if the outcome counts from now.
  void deliver(run_code& code, std::uint32_t step, step_outcome how, std::int64_t since);

private:
  struct waiting_event {
    std::uint32_t step = 0;
    std::int64_t time = 0;   // from which it counts, by `clock_`
    kept_message message{};  // has no content if the event is a deadline
  };
  // With a worker, the turn runs again for each further event, so its cost grows with the square of their number.
  static constexpr unsigned events_per_turn = 16, events_before_outcome = 128;

  void use_execution(const std::function<void(run_code&)>& work, bool is_new, bool catches_up);
  void record_before_stop(run_code& code);
  // Carries out what the code has done, and delivers up to `events_max` events that wait.
  void advance(run_code& code, unsigned events_max = events_per_turn);
  void take_attributes(run_code& code);
  void carry_out(run_code& code, std::vector<history_entry> entries);
  // Moves the value of the step to its output.
  void write_output(history_entry& start);
  // Puts the signals that these steps have taken before those that wait.
  void return_signals(const std::set<std::uint32_t>& steps);
  // Completes or continues a run whose code has ended, unless it still owes an undo.
  void finish();
  void continue_as_new(value_ptr input);
  // Gives the code the outcome that was held back. Returns false if the step's undo has not ended.
  [[nodiscard]] bool release_held(run_code& code, std::uint32_t step);

  // Returns the kept message or the deadline that counts first among the open steps. The step is 0 if there is none.
  [[nodiscard]] waiting_event next_event(const run_code& code);
  [[nodiscard]] waiting_event next_message(const run_code& code);
  [[nodiscard]] waiting_event next_deadline(const run_code& code);
  // These two return false if the turn has to wait for a worker.
  [[nodiscard]] bool try_deliver(run_code& code, waiting_event event);
  [[nodiscard]] bool try_deliver(run_code& code, std::uint32_t step, step_outcome how, std::int64_t since);
  void on_due(run_code& code, std::uint32_t step);

  run_callers& callers_;
  run_ending& ending_;
  run_undos undos_{*this};
  run_clock clock_{turn_};
  // The mailbox has no message from before this time, apart from the turn's own. So the deadlines before it have passed.
  std::int64_t horizon_ = clock_.arrival();
  std::int64_t first_deadline_ = 0;  // no open step has an earlier one
  std::uint32_t due_step_ = 0;       // the turn's message is the reminder of this step
};

}  // namespace posthorn::workflows
