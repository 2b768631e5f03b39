// The part of a run's turn that lets clean-up code run between a cancellation and the compensations.
//
// The cancellation needs no code: it withdraws the open steps, waits for those that are closing, and ends the step
// `on_cancel`. The next replay reaches that entry, and goes on into the clean-up code.
//
// That code reads the workflow's variables, so earlier events must reach the workflow first. If some still wait, the
// cancellation is confirmed but deferred: a message from the run to itself holds its place behind them.
#include <algorithm>
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/turns/message_handler.hpp"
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

bool run_turn::must_defer_cancellation() {
  if (run_.state != run_state::running || !stop_reason(turn_).empty()) return false;
  // The code has had no turn in which to register its clean-up again.
  if (run_.entry_count == 1) return history_.has_continued();
  const auto entries = history_.read();
  if (open_cancel_step(entries) == 0) return false;
  if (host_ != nullptr && host_->is_behind()) return true;
  return std::ranges::any_of(states_of(entries), [this](const step_state& step) {
    const auto& spec = step.start->spec;
    return step.is_open() && reads_inbox(spec.kind) &&
           history_.inbox_of(spec.kind).first_of(spec.result_type).content;
  });
}

void run_turn::defer_cancellation(const std::string& why) {
  run_.cleanup = run_cleanup::deferred;
  run_.failure = why;
  turn_.post_step(steps_.correlation_of(0, step_id::role::cancellation));
}

void run_turn::on_deferred_cancellation() {
  if (!run_.is_cancellation_deferred()) return;
  const auto unread = run_.signal_count + run_.update_count;
  const bool had_begun = run_.entry_count > 1;
  with_execution([this](run_code& code) { advance(code); });
  if (is_waiting() || !run_.is_cancellation_deferred()) return;
  // Code that only continues as new must not defer it for ever.
  const bool may_have_more = run_.signal_count + run_.update_count < unread ||
                             (had_begun && run_.entry_count == 1) || !stop_reason(turn_).empty();
  const auto why = run_.failure;
  may_have_more ? defer_cancellation(why) : begin_cancellation(why);
  history_.save();
}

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
                   .resumes_losers = true,
                   .is_unfinished = true});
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
  run_.is_cancelled = true;
  end_cleanup("was skipped");
}

}  // namespace posthorn::workflows
