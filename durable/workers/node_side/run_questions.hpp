// Asks workers what the code of one run does, and remembers their answers until the turn has ended.
//
// The run asks the first question when it admits the message, if it can. A turn that needs a further answer waits, runs
// again, and then gets the earlier answers from here.
//
// Threads   the actor's.
#pragma once

#include "durable/workers/node_side/remote_execution.hpp"
#include "durable/workers/node_side/task_channel.hpp"
#include "durable/workflows/run_history.hpp"

namespace posthorn::workers {

class run_questions {
public:
  explicit run_questions(task_channel& channel) : channel_{channel} {}

  void begin_turn() noexcept { was_answered_ = false; }
  // Returns null if the turn has to wait. `release` is for a replay.
  [[nodiscard]] const run_answer* ask(const run_question& question, const workflows::run_history& history,
                                      const std::string& release);
  // Asks before the turn, which is possible while this `is_idle`.
  void ask_ahead(const run_question& question, std::string_view traceparent);
  // Keeps the result of a `step` task as an answer. Returns false if a worker has to be asked all the same.
  [[nodiscard]] bool add_answer(std::uint64_t fingerprint, const task_event& event);
  // Ignores the events of other tasks.
  void on_event(task_event& event);
  // Ends the grant, and forgets the answers.
  void clear();

  [[nodiscard]] bool is_open() const noexcept { return grant_ != 0; }
  // Returns true if it knows nothing of an earlier question.
  [[nodiscard]] bool is_idle() const noexcept {
    return !is_open() && answers_.empty() && !is_slow_ && !needs_history_;
  }
  // No worker is connected, or none has answered for a while.
  [[nodiscard]] bool is_slow() const noexcept { return is_slow_; }
  // Returns true if the code has crashed its workers, or has not yielded.
  [[nodiscard]] bool is_poison() const noexcept { return is_poison_; }
  // Returns true while it counts the tasks that have not succeeded.
  [[nodiscard]] bool is_retrying() const noexcept { return losses_ + empty_tasks_ != 0; }
  // Returns true if this turn has got an answer.
  [[nodiscard]] bool was_answered() const noexcept { return was_answered_; }

private:
  void submit(const run_question& question, const history_ptr& entries, std::string_view traceparent,
              const std::string& release);
  // Throws `invalid_item`.
  [[nodiscard]] run_answer answer_in(const task_event& event) const;
  void take_result(const task_event& event);
  void stop(std::string why);

  task_channel& channel_;
  std::map<std::uint64_t, run_answer> answers_;  // by the fingerprints of their questions
  grant_id grant_ = 0;
  std::uint64_t asked_ = 0;  // the fingerprint of the last task
  history_pages pages_;
  unsigned losses_ = 0, empty_tasks_ = 0;
  bool is_slow_ = false, needs_history_ = false, was_answered_ = false, is_poison_ = false;
};

}  // namespace posthorn::workers
