#include "durable/workflows/run_ending.hpp"

#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/workflows/run_events.hpp"
#include "durable/workflows/run_names.hpp"
#include "durable/workflows/step_states.hpp"
#include "durable/workflows/unread_messages.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::workflows {

namespace {

std::string unresolved_in_words(const step_state& step) {
  constexpr std::size_t reason_size_max = 300;
  const auto which =
      "step " + std::to_string(step.start->step) + " (" + step_in_words(step.start->spec) + ")";
  if (step.is_unknown()) return "the outcome of " + which + " is unknown";
  const auto& reason = (step.is_failed_undo() ? step.late : step.end)->outcome.reason;
  return "the compensation in " + which +
         " has failed: " + std::string{cut_between_characters(without_stack(reason), reason_size_max)};
}

std::vector<history_entry>::const_iterator find_cancellation(const std::vector<history_entry>& entries) {
  const auto guard =
      std::ranges::find(entries, step_kind::on_cancel, [](const auto& one) { return one.spec.kind; });
  const std::uint32_t step = guard == entries.end() ? 0 : guard->step;
  return std::ranges::find_if(entries,
                              [step](const auto& one) { return one.step == step && one.is_delivery(); });
}

// Nothing has undone such a call yet, because only its reply tells whether that is needed.
bool is_early_undo_in_doubt(const step_state& step) {
  return step.start->spec.is_undone_early && step.start->spec.kind == step_kind::ask && may_need_undo(step);
}

}  // namespace

bool may_need_undo(const step_state& step) {
  const auto& spec = step.start->spec;
  return step.is_unknown() && spec.has_undo && step.end->outcome.end != step_end::done &&
         (spec.kind == step_kind::ask || spec.kind == step_kind::call) &&
         step.late->outcome.reason != unconfirmed_reason;
}

std::uint32_t open_cancel_step(const std::vector<history_entry>& entries) {
  for (const auto& step : states_of(entries)) {
    if (step.is_open() && step.start->spec.kind == step_kind::on_cancel) return step.start->step;
  }
  return 0;
}

bool wants_unwinding(const std::vector<history_entry>& entries) {
  if (has_step(entries, step_kind::on_cancel) || find_cancellation(entries) != entries.end()) return false;
  return std::ranges::any_of(states_of(entries), [](const step_state& step) {
    return step.start->spec.unwinds && step.seen_end == nullptr;
  });
}

history_entry cancellation_event(std::uint32_t step, const std::string& reason, std::int64_t at) {
  return {.what = history_entry::event::ended,
          .step = step,
          .at = at,
          .outcome = {.reason = reason},
          .resumes_losers = true,
          .is_unfinished = true};
}

void run_ending::fail(const std::string& why) {
  run_.stop_finishing();
  run_.state = run_state::compensating;
  run_.failure = why;
  if (run_.is_cancellation_deferred()) run_.cleanup = run_cleanup::none;
  callers_.fail_updates();
  const auto entries = history_.read();
  steps_.withdraw_all(entries);
  for (const auto& entry : entries) {
    if (entry.spec.kind == step_kind::on_failure) history_.push_undo(entry.spec);
  }
  // Nothing has to follow the end of its calls, so the caller gets a timeout on time.
  if (run_.undo_count == 0 && !run_.is_cancelled && run_.parent == run_record::no_parent &&
      !has_step(entries, step_kind::child)) {
    note_unresolved();
    return end(run_state::failed);
  }
  compensate_next();
}

void run_ending::start_cleanup() {
  history_.append(cancellation_event(open_cancel_step(history_.read()), run_.failure, turn_.now()));
  run_.state = run_state::running;
  run_.cleanup = run_cleanup::started;
  turn_.memory().reset();
  wake_later();
}

void run_ending::end_cleanup(const std::string& trouble) {
  if (!trouble.empty()) turn_.count(run_event::cleanup_failed);
  fail(trouble.empty() ? run_.failure : joined_reason(run_.failure, "; its clean-up " + trouble));
}

void run_ending::compensate_next() {
  expects(run_.state == run_state::compensating, "only a compensating run starts compensations");
  if (!history_.undoing.empty()) return;
  if (run_.cleanup == run_cleanup::waiting && (history_.closing.empty() || has_defect("cleanup_early")))
    return start_cleanup();
  if (!history_.closing.empty()) return;
  std::vector<history_entry> entries;
  std::vector<step_state> steps;
  const auto state_of = [&](std::uint32_t step) -> const step_state& {
    const auto* const settled =
        steps.empty() && functions() != nullptr ? functions()->settled_step(step) : nullptr;
    if (settled != nullptr) return *settled;
    if (steps.empty()) steps = states_of(entries = history_.read());
    return steps.at(step - 1);
  };
  while (auto spec = history_.pop_undo()) {
    if (spec->undoes != 0 && !state_of(spec->undoes).needs_undo()) continue;
    // An early undo is listed among the compensations, where an operator can retry it, but is not sent again.
    const history_entry* early = nullptr;
    if (spec->undoes != 0 && spec->kind == step_kind::on_failure) {
      const auto& undo = state_of(spec->undoes + 1);
      if (undo.late != nullptr) spec->call_id = undo.late->spec.call_id;
      if (undo.has_undo_ended()) early = undo.late;
    }
    spec->kind = step_kind::compensate;
    history_entry start{history_entry::event::started, run_.step_count + 1, 0, std::move(*spec)};
    steps_.address(start);
    history_.append(start);
    if (early != nullptr) {
      history_.append({history_entry::event::ended, start.step, turn_.now(), {}, early->outcome});
      continue;
    }
    steps_.send(start);
    if (!history_.unsent.empty() || steps_.gets_reply(start.spec)) return;
    history_.append({history_entry::event::ended, start.step, turn_.now()});
  }
  note_unresolved();
  if (run_.restart != run_restart::none && !run_.has_failed_compensation && rewind_.restart()) return;
  end(run_.is_cancelled ? run_state::cancelled : run_state::failed);
}

void run_ending::end_compensation(step_outcome how) {
  if (has_defect("failed_undo_counts")) how = {};
  if (how.end == step_end::failed) turn_.count(run_event::compensation_failed);
  steps_.end(
      {history_entry::event::ended, run_.step_count, turn_.now(), {step_kind::compensate}, std::move(how)});
  compensate_next();
  history_.save();
}

void run_ending::keep_code(std::uint32_t entry_count) {
  auto* const kept = kept_execution::in(turn_.memory());
  if (kept != nullptr && kept->entry_count == entry_count) kept->entry_count = run_.entry_count;
}

void run_ending::end_early_undo(const history_entry& start, step_outcome how) {
  const auto entry_count = run_.entry_count;
  if (how.end == step_end::failed) run_.is_undo_stuck = true;
  undos_.end_undo(start, std::move(how));
  keep_code(entry_count);
  after_early_undos();
  history_.save();
}

void run_ending::after_early_undos() {
  if (run_.state == run_state::compensating) return compensate_next();
  if (run_.is_undo_stuck || run_.has_failed_compensation) note_unresolved();
  if (!history_.undoing.empty()) return;
  if (run_.is_finishing) wake_later();
  if (run_.is_finishing && run_.is_cancellation_deferred())
    turn_.post_step(steps_.correlation_of(0, step_id::role::cancellation));
  if (run_.has_ended()) turn_.remind_step(run_reminder, workflow_.retention, steps_.correlation_of(0));
}

bool run_ending::retry_early_undos() {
  if (run_.is_cleaning_up() || (run_.state != run_state::running && run_.state != run_state::completed))
    return false;
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  if (std::ranges::none_of(steps, &step_state::is_failed_undo)) return false;
  for (const auto& undo : steps) {
    if (!undo.is_failed_undo()) continue;
    undos_.repeat_undo(undo, /*keeps_key=*/!undo.is_refused_by(undo.late));
    undos_.go_on(undo.start->spec.undoes);
  }
  undos_.undo_unkept();
  after_early_undos();
  return true;
}

void run_ending::close_step(const history_entry& closing, step_outcome how) {
  const auto entry_count = run_.entry_count;
  const bool is_overdue = how.end == step_end::unknown;
  const bool is_undoing = history_.undoing.find(closing.step).has_value();
  steps_.close(closing, std::move(how));
  undos_.go_on(closing.step);
  keep_code(entry_count);
  if (run_.state == run_state::compensating || is_undoing) {
    after_early_undos();
  } else if (run_.has_ended()) {
    if (is_overdue) note_unresolved();
    if (!run_.callers.empty()) turn_.remind_step(run_reminder, workflow_.retention, steps_.correlation_of(0));
    callers_.tell_callers();
  }
  history_.save();
}

// The undo of a request is sent however late that succeeds, even if the run has ended by then.
void run_ending::on_reply_after_unknown(std::uint32_t step,
                                        const std::function<bool(const step_spec&)>& may_end) {
  if (step > run_.step_count ||
      text_property(turn_.message().properties(), property::type) == requests::due_type)
    return;
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  const auto& spec = steps.at(step - 1).start->spec;
  if (!steps[step - 1].is_unknown() || !spec.has_undo || spec.is_function() || !may_end(spec)) return;
  if (steps[step - 1].end->outcome.end == step_end::done) return;
  const auto how = outcome_of_reply(turn_.context().kind, turn_.message(), spec);
  history_.append({history_entry::event::late, step, turn_.now(), {}, how});
  if (how.proves_effect()) undos_.repeat_undo(steps.at(step), /*keeps_key=*/false);
  undos_.go_on(step);
  if (spec.is_undone_early && (run_.state == run_state::running || run_.state == run_state::completed)) {
    undos_.undo_unkept();
    if (run_.has_ended()) note_unresolved();
    after_early_undos();
    return history_.save();
  }
  const bool has_compensated = run_.state == run_state::failed || run_.state == run_state::cancelled;
  // Until then, `fail` has not listed the compensations.
  const bool compensates =
      run_.state == run_state::compensating && (!run_.has_live_code() || is_undone(entries));
  const bool owes_undo =
      how.proves_effect() && (has_compensated || compensates) && !history_.has_undo_of(step);
  if (owes_undo) history_.push_undo(steps.at(step).start->spec);
  if (run_.has_ended()) note_unresolved();
  if (owes_undo && has_compensated) {
    run_.state = run_state::compensating;
    compensate_next();
  }
  history_.save();
}

void run_ending::note_unresolved() {
  constexpr std::size_t named_max = 5;
  const auto entries = history_.read();
  std::size_t count = 0;
  run_.warning.clear();
  run_.has_failed_compensation = run_.is_undo_stuck = false;
  const bool is_running = run_.state == run_state::running;
  for (const auto& step : states_of(entries)) {
    // A run that has failed lists such an undo as a compensation.
    const bool has_failed = step.is_failed_compensation() ||
                            (step.is_failed_undo() && (is_running || run_.state == run_state::completed));
    if (is_running) {
      // A continuation would lose the history that the undo needs.
      if (!has_failed && !(run_.is_finishing && run_.next_input && is_early_undo_in_doubt(step))) continue;
      run_.is_undo_stuck = true;
    } else if (has_failed) {
      run_.has_failed_compensation = run_.state != run_state::terminated;
    } else if (!step.is_unknown()) {
      continue;
    }
    if (++count <= named_max) run_.warning += (count == 1 ? "" : "; ") + unresolved_in_words(step);
  }
  if (count > named_max) run_.warning += "; and " + std::to_string(count - named_max) + " more";
}

std::string run_ending::undo_in_doubt() const {
  if (run_.has_ended() && !history_.undoing.empty()) return "the undo of a step has not ended yet";
  const bool is_completed = run_.state == run_state::completed;
  if (is_completed && run_.has_failed_compensation) return "retry or skip its failed compensation";
  if (run_.warning.empty() ||
      (!is_completed && run_.state != run_state::failed && run_.state != run_state::cancelled))
    return {};
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  const auto found = std::ranges::find_if(steps, [is_completed](const step_state& step) {
    return may_need_undo(step) && (!is_completed || step.start->spec.is_undone_early);
  });
  if (found == steps.end()) return {};
  const auto number = std::to_string(found->start->step);
  return "step " + number + " (" + step_in_words(found->start->spec) +
         ") may still succeed, and then needs its undo. Wait for its reply, or skip step " + number;
}

void run_ending::end(run_state how) {
  run_.state = how;
  run_.ended_at = turn_.now();
  run_.restart = run_restart::none;
  run_.next_input = nullptr;
  if (how == run_state::completed) {
    run_.failure.clear();
    const auto has_early_undo = [](const history_entry& one) { return one.spec.is_undone_early; };
    if (run_.is_undo_stuck ||
        (run_.had_unknown_outcome && std::ranges::any_of(history_.read(), has_early_undo)))
      note_unresolved();
    std::vector<reply_address> parents;
    for (const auto& text : run_.callers) {
      if (history_.closing.empty()) break;
      if (auto caller = reply_address::parse(text).value(); caller.to == run_.parent)
        parents.push_back(std::move(caller));
    }
    if (parents.empty()) {
      steps_.close_successes();
    } else if (steps_.cancel_successes()) {
      for (const auto& parent : parents) callers_.tell(parent, raw_turn::reply_way::early);
    }
  }
  if (run_.cleanup != run_cleanup::started) run_.cleanup = run_cleanup::none;
  callers_.fail_updates();
  turn_.count(how == run_state::completed   ? run_event::completed
              : how == run_state::failed    ? run_event::failed
              : how == run_state::cancelled ? run_event::cancelled
                                            : run_event::terminated);
  for (auto left = run_.signal_count + run_.update_count; left != 0; --left)
    turn_.count(run_event::unread_signal);
  if (!keeps_unread_messages(turn_, run_)) give_up_unread();
  if (auto& node = turn_.context().node; !run_.warning.empty() && node.deaths.take(node.now()))
    node.log(log_severity::warning, "the run " + in_quotes(turn_.self()) + " has ended, but " + run_.warning);
  callers_.tell_callers();
  turn_.remind_step(run_reminder, workflow_.retention, steps_.correlation_of(0));
}

bool run_ending::give_up_unread() {
  constexpr std::size_t page_size = 128;
  if (run_.signal_count + run_.update_count == 0) return false;
  const bool has_more = dead_letter_unread(turn_, history_, page_size) >= page_size;
  history_.save();
  if (has_more) wake_later();
  return has_more;
}

void run_ending::forget_if_due() {
  if (!keeps_unread_messages(turn_, run_) && give_up_unread()) return;
  if (run_.has_failed_compensation || !run_.callers.empty()) return;
  const auto owed = undo_in_doubt();
  const auto retention = owed.empty() ? workflow_.retention : std::max(workflow_.retention, doubt_retention);
  // The reminder of a continuation may arrive after a cancellation.
  const auto left = std::chrono::milliseconds{run_.ended_at - turn_.now()} + retention;
  if (left.count() > 0) return turn_.remind_step(run_reminder, left, steps_.correlation_of(0));
  if (!owed.empty()) {
    run_.is_undo_stuck = true;
    turn_.remind_step(run_reminder, doubt_retention, steps_.correlation_of(0));
    return history_.save();
  }
  if (give_up_unread()) return;
  keep_name_of_run(turn_, workflow_, run_);
  turn_.forget();
}

// The run first makes up for the compensations that have failed, and waits for its closing steps.
void run_ending::retry(run_restart how) {
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  for (auto step = steps.rbegin(); step != steps.rend(); ++step) {
    if (!step->is_failed_compensation()) continue;
    auto spec = step->start->spec;
    if (step->is_refused_by(step->end)) spec.call_id = 0;
    spec.is_repeat = spec.call_id != 0;
    history_.push_undo(spec);
    history_.append({history_entry::event::late, step->start->step, turn_.now(), {}, {step_end::retried}});
  }
  const bool was_undone = is_undone(entries);
  if (how == run_restart::resume && (was_undone || !entries.front().spec.input)) how = run_restart::anew;
  if (how == run_restart::anew) {
    const auto own = !was_undone ? 0 : run_.undo_count == 0 ? run_.ended_at : turn_.now();
    run_.undone_at = std::max({run_.undone_at + 1, run_.parent_undone_at, own});
  }
  run_.restart = how;
  run_.state = run_state::compensating;
  run_.has_failed_compensation = false;
  run_.warning.clear();
  run_.result = nullptr;
  run_.ended_at = 0;
  ++run_.retries;
  turn_.retry_stopped();
  turn_.cancel_reminder(run_reminder);
  compensate_next();
  history_.save();
}

bool run_ending::is_undone(const std::vector<history_entry>& entries) {
  return std::any_of(find_cancellation(entries), entries.end(),
                     [](const auto& one) { return one.what == history_entry::event::started; }) ||
         has_step(entries, step_kind::compensate);
}

}  // namespace posthorn::workflows
