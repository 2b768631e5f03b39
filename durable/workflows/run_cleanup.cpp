// The part of a run's turn that lets clean-up code run between a cancellation and the compensations.
//
// The cancellation needs no code: it withdraws the open steps, waits for those that are closing, and ends the step
// `on_cancel`. The next replay reaches that entry, and goes on into the clean-up code.
#include "durable/kinds/kind_stats.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/step_states.hpp"

namespace posthorn::workflows {

namespace {

// Returns 0 if the code has registered no clean-up.
std::uint32_t open_cancel_step(const std::vector<history_entry>& entries) {
  for (const auto& step : states_of(entries)) {
    if (step.is_open() && step.start->spec.kind == step_kind::on_cancel) return step.start->step;
  }
  return 0;
}

}  // namespace

void run_turn::begin_cancellation(const std::string& why) {
  const bool is_stopped = !stop_reason(turn_).empty();
  leave_code();
  run_.is_cancelled = true;
  run_.restart = run_restart::none;
  run_.failure = why;
  const auto entries = history_.read();
  if (open_cancel_step(entries) == 0) return fail(why);
  if (is_stopped) return skip_cleanup();
  run_.state = run_state::compensating;
  run_.cleanup = run_cleanup::waiting;
  fail_updates();
  steps_.withdraw_all(entries, /*keeps_cleanup=*/true);
  compensate_next();
}

void run_turn::start_cleanup() {
  const auto step = open_cancel_step(history_.read());
  expects(step != 0, "a run that waits to clean up has an open step `on_cancel`");
  history_.append({.what = history_entry::event::ended,
                   .step = step,
                   .at = turn_.now(),
                   .outcome = {.reason = run_.failure},
                   .resumes_losers = true});
  run_.state = run_state::running;
  run_.cleanup = run_cleanup::started;
  turn_.memory().reset();
  wake_later();
}

void run_turn::end_cleanup(const std::string& trouble) {
  if (!trouble.empty()) turn_.count(run_event::cleanup_failed);
  fail(trouble.empty() ? run_.failure : joined_reason(run_.failure, "; its clean-up " + trouble));
}

void run_turn::skip_cleanup() {
  leave_code();
  end_cleanup("was skipped");
}

}  // namespace posthorn::workflows
