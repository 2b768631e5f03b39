#include "durable/workflows/run_commands.hpp"

#include "base/json_text.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/workflows/reset_plan.hpp"
#include "durable/workflows/step_states.hpp"

#include <algorithm>

namespace posthorn::workflows {

namespace {

boost::json::object planned_step(const step_state& step, std::uint32_t cut) {
  const auto& spec = step.start->spec;
  boost::json::object out;
  out["number"] = step.start->step;
  out["kind"] = to_string(spec.kind);
  out["name"] = spec.kind == step_kind::child && !spec.receiver.empty() ? spec.receiver : spec.name;
  out["type"] = nullptr;
  if (spec.input)
    out["type"] =
        spec.input->json_type.empty() ? readable_type(type_text(spec.input->type)) : spec.input->json_type;
  out["state"] = step.is_open()                                  ? "waiting"
                 : step.end == nullptr || step.is_late_success() ? "done"
                                                                 : to_string(step.end->outcome.end);
  const bool keeps_key = spec.call_id != 0 && !step.is_refused_by(step.end);
  out["same_key"] =
      step.start->step < cut && (spec.kind == step_kind::child ? out["state"] == "done" : keeps_key);
  return out;
}

boost::json::object shown_plan(const reset_plan& plan) {
  const auto listed = [&plan](const std::vector<step_state>& steps) {
    constexpr std::size_t listed_max = 1000;
    boost::json::array out;
    for (const auto& step : std::span{steps}.first(std::min(steps.size(), listed_max)))
      out.push_back(planned_step(step, plan.step));
    return out;
  };
  boost::json::object out;
  out["step"] = plan.step;
  out["repeated"] = listed(plan.repeated);
  out["repeated_count"] = plan.repeated.size();
  out["dropped_compensations"] = listed(plan.dropped_compensations);
  out["redelivered"] = plan.redelivered.size();
  return out;
}

}  // namespace

void run_commands::on_cancel(const std::string& reason) {
  if (callers_.refuse_if_missing()) return;
  const auto why = reason.empty() ? "the run was cancelled" : "the run was cancelled: " + reason;
  if (run_.is_cleaning_up() || run_.is_cancellation_deferred()) {
    if (!stop_reason(turn_).empty()) skip_cleanup();
  } else if (run_.is_finishing && !run_.next_input) {
    return refuse("the run cannot be cancelled: its code has returned, and it only waits for an undo");
  } else if (must_defer_cancellation()) {
    defer_cancellation(why);
  } else if (run_.state <= run_state::running ||
             (run_.restart == run_restart::reset && !run_ending::is_undone(history_.read()))) {
    begin_cancellation(why);
  } else if (std::exchange(run_.restart, run_restart::none) != run_restart::none) {
    run_.is_cancelled = true;
    run_.failure = why;
  } else if (!run_.is_cancelled) {
    return refuse("the run is " + std::string{to_string(run_.state)} + ", and cannot be cancelled");
  }
  history_.save();
}

bool run_commands::must_defer_cancellation() {
  if (run_.state != run_state::running || !stop_reason(turn_).empty()) return false;
  // The code has had no turn in which to register its clean-up again.
  if (run_.is_finishing) return true;
  if (run_.entry_count == 1) return history_.has_continued();
  const auto entries = history_.read();
  if (open_cancel_step(entries) == 0 && !wants_unwinding(entries)) return false;
  if (host_ != nullptr && host_->is_behind()) return true;
  return std::ranges::any_of(states_of(entries), [this](const step_state& step) {
    const auto& spec = step.start->spec;
    return step.is_open() && reads_inbox(spec.kind) &&
           history_.inbox_of(spec.kind).first_of(spec.result_type).content;
  });
}

void run_commands::defer_cancellation(const std::string& why) {
  run_.cleanup = run_cleanup::deferred;
  run_.failure = why;
  turn_.post_step(steps_.correlation_of(0, step_id::role::cancellation));
}

void run_commands::on_deferred_cancellation() {
  if (!run_.is_cancellation_deferred()) return;
  const auto unread = run_.signal_count + run_.update_count;
  const bool had_begun = run_.entry_count > 1;
  driver_.resume();
  if (is_waiting() || !run_.is_cancellation_deferred()) return;
  // The end of the last early undo repeats this message.
  if (run_.is_finishing && !history_.undoing.empty()) return;
  // Code that only continues as new must not defer it for ever.
  const bool may_have_more = run_.signal_count + run_.update_count < unread ||
                             (had_begun && run_.entry_count == 1) || !stop_reason(turn_).empty();
  const auto why = run_.failure;
  may_have_more ? defer_cancellation(why) : begin_cancellation(why);
  history_.save();
}

void run_commands::begin_cancellation(const std::string& why) {
  const bool is_stopped = !stop_reason(turn_).empty();
  leave_code();
  run_.is_cancelled = true;
  run_.restart = run_restart::none;
  run_.failure = why;
  const auto entries = history_.read();
  const bool unwinds = !run_.is_finishing && wants_unwinding(entries);
  if (open_cancel_step(entries) == 0 && !unwinds) return ending_.fail(why);
  if (is_stopped) return skip_cleanup();
  // Most code has no destructor that takes a step, and code in the node can show that at once.
  if (unwinds && host_ == nullptr) {
    auto cancelled = entries;
    cancelled.push_back(cancellation_event(0, why, turn_.now()));
    try {
      const auto probe = make_code(/*is_probe=*/true);
      if (probe->try_replay(std::move(cancelled), turn_.now()) && probe->take_new_entries().empty())
        return ending_.fail(why);
    } catch (const run_stopped&) {
      return skip_cleanup();
    }
  }
  run_.state = run_state::compensating;
  run_.cleanup = run_cleanup::waiting;
  callers_.fail_updates();
  steps_.withdraw_all(entries, /*keeps_cleanup=*/true);
  ending_.compensate_next();
}

void run_commands::skip_cleanup() {
  leave_code();
  run_.is_cancelled = true;
  ending_.end_cleanup("was skipped");
}

void run_commands::on_terminate(const std::string& reason) {
  if (callers_.refuse_if_missing() || run_.state == run_state::terminated) return;
  if (run_.has_ended() && !run_.has_failed_compensation)
    return refuse("the run is " + std::string{to_string(run_.state)} + ", and cannot be terminated");
  leave_code();
  run_.state = run_state::terminated;
  run_.failure = run_.failure.empty() ? "the run was terminated"
                                      : joined_reason(run_.failure, "; then it was terminated");
  if (!reason.empty()) run_.failure = joined_reason(run_.failure, ": " + reason);
  run_.stop_finishing();
  steps_.withdraw_all(history_.read());
  run_undos{*this}.drop_all();
  history_.clear_undo();
  ending_.note_unresolved();
  ending_.end(run_state::terminated);
  history_.save();
}

void run_commands::on_skip(std::uint32_t step) {
  if (callers_.refuse_if_missing()) return;
  if ((run_.is_cleaning_up() || run_.is_cancellation_deferred()) && step == 0) {
    skip_cleanup();
    return history_.save();
  }
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  const auto found = std::ranges::find_if(steps, [&](const step_state& one) {
    if ((step != 0 && one.start->step != step) || one.start->spec.kind == step_kind::on_cancel) return false;
    if (one.is_failed_compensation()) return step != 0 || run_.has_ended();
    if (one.is_failed_undo()) return run_.state == run_state::running || run_.state == run_state::completed;
    if (history_.undoing.find(one.start->step)) return one.is_closing() || one.is_undo_running();
    if (may_need_undo(one))
      return (run_.has_ended() || run_.is_finishing) && (step != 0 || !run_.has_failed_compensation);
    return run_.state == run_state::compensating && (one.is_open() || one.is_closing());
  });
  if (found == steps.end()) {
    return refuse(
        (step == 0 ? "the run has nothing to skip" : "step " + std::to_string(step) + " cannot be skipped") +
        ": only a failed compensation can, or a step that a compensating run waits for, or a call whose undo "
        "is in doubt");
  }
  const auto& start = *found->start;
  run_undos undos{*this};
  if (const auto undo = undos.find_undo(start.step)) {
    if (undo->spec.is_function()) leave_code();
    turn_.count(run_event::compensation_skipped);
    return ending_.end_early_undo(*undo, {step_end::skipped});
  }
  if (found->is_closing()) {
    steps_.close(start, {step_end::unknown, nullptr, "an operator has ended the wait for it"});
    undos.go_on(start.step);
  } else if (found->is_open()) {
    if (start.spec.is_function()) leave_code();
    steps_.end({history_entry::event::ended, start.step, turn_.now(), start.spec, {step_end::skipped}});
  } else {
    history_.append({history_entry::event::late, start.step, turn_.now(), {}, {step_end::skipped}});
  }
  if (!found->is_closing()) turn_.count(run_event::compensation_skipped);
  if (run_.has_ended()) {
    ending_.note_unresolved();
    turn_.remind_step(run_reminder, workflow_.retention, steps_.correlation_of(0));
  } else if (!found->is_failed_compensation()) {
    ending_.after_early_undos();
  }
  history_.save();
}

void run_commands::on_retry() {
  if (callers_.refuse_if_missing()) return;
  if (!stop_reason(turn_).empty() || !history_.unsent.empty()) {
    turn_.memory().reset();
    return turn_.retry_stopped();
  }
  const auto entries = history_.read();
  if (!run_.lost_steps.empty()) {
    const auto steps = states_of(entries);
    for (const auto step : std::exchange(run_.lost_steps, {}))
      steps_.send_again(run_undos{*this}.find_undo(step).value_or(*steps.at(step - 1).start));
    return history_.save();
  }
  if (ending_.retry_early_undos()) return history_.save();
  const bool owes_undo = std::ranges::any_of(states_of(entries), &step_state::is_failed_compensation);
  if (run_.state != run_state::failed && !(run_.state == run_state::cancelled && owes_undo))
    return refuse("the run is " + std::string{to_string(run_.state)} +
                  ": only a failed or stopped run can be retried");
  if (const auto why = run_.is_cancelled ? "" : ending_.undo_in_doubt(); !why.empty())
    return refuse("the run cannot be retried yet: " + why);
  run_.retried_at = turn_.now();
  ending_.retry(run_.is_cancelled ? run_restart::none : run_restart::resume);
}

void run_commands::on_reset(std::uint32_t step, const std::string& token) {
  if (callers_.refuse_if_missing()) return;
  if (!token.empty() && token == run_.reset_token)
    return callers_.reply_json(
        json_text(boost::json::object{{"step", run_.reset_step}, {"token", token}, {"done", true}}));
  const auto entries = history_.read();
  if (const auto why = why_no_reset(entries, step); !why.empty()) return refuse(why);
  auto plan = plan_reset(entries, step);
  // Such a run has already sent the compensations that it owed.
  if (run_.state == run_state::failed || run_.state == run_state::cancelled)
    plan.dropped_compensations.clear();
  const auto current = std::to_string(run_.nonce) + '.' + std::to_string(run_.entry_count) + '.' +
                       std::to_string(run_.resets) + '.' + std::to_string(plan.step);
  if (!token.empty() && token != current)
    return refuse("the run has changed since the plan was made: plan the reset again");
  auto shown = shown_plan(plan);
  shown["token"] = current;
  shown["done"] = !token.empty();
  shown["result_delivered"] = run_.has_ended();
  callers_.reply_json(json_text(shown));
  if (token.empty()) return;
  run_.reset_step = plan.step;
  run_.reset_token = token;
  begin_reset(entries);
}

std::string run_commands::why_no_reset(const std::vector<history_entry>& entries, std::uint32_t step) const {
  if (entries.empty() || !entries.front().spec.input) return "the run has not started, and cannot be reset";
  if (run_.has_failed_compensation || (run_.is_undo_stuck && !run_.has_ended()))
    return "the run cannot be reset: first retry or skip its failed compensation";
  if (const auto why = ending_.undo_in_doubt(); !why.empty()) return "the run cannot be reset yet: " + why;
  if (run_.state == run_state::compensating || run_.is_cleaning_up() || run_.is_cancellation_deferred())
    return "the run cannot be reset while it is compensating or cleaning up";
  if (const auto last = std::max(run_.step_count, 1U); step == 0 || step > last)
    return "the step of a reset must be from 1 to " + std::to_string(last);
  if (step != 1 && run_ending::is_undone(entries))
    return "the run has undone its steps, so it can be reset only to step 1";
  return {};
}

// A cancellation during the wait for the closing steps still finds the whole history, and the clean-up code.
void run_commands::begin_reset(const std::vector<history_entry>& entries) {
  leave_code();
  turn_.count(run_event::reset);
  turn_.cancel_reminder(run_reminder);
  ++run_.resets;
  run_.stop_finishing();
  run_.state = run_state::compensating;
  run_.restart = run_restart::reset;
  run_.is_cancelled = false;
  run_.result = nullptr;
  run_.ended_at = 0;
  steps_.withdraw_all(entries, /*keeps_cleanup=*/true);
  ending_.compensate_next();
  history_.save();
}

}  // namespace posthorn::workflows
