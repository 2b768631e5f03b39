#include "durable/workflows/run_undos.hpp"

#include "durable/kinds/kind_stats.hpp"

namespace posthorn::workflows {

bool run_undos::try_hold(std::uint32_t step, const step_outcome& how) {
  if (history_.undoing.find(step) || has_defect("failure_not_undone")) return false;
  const auto entries = history_.read();
  const auto* const start = states_of(entries).at(step - 1).start;
  if (!start->spec.is_undone_early) return false;
  history_entry end{history_entry::event::ended, step, turn_.now(), start->spec, how};
  if (how.end == step_end::failed && !step_state{start, &end}.needs_undo()) return false;
  end.is_held = true;
  steps_.end(std::move(end));
  undo_unkept();
  return true;
}

void run_undos::undo_unkept() {
  // The compensations follow the clean-up code.
  if (run_.is_cleaning_up()) return;
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  for (std::uint32_t number = 1; number < steps.size(); ++number) {
    const auto& step = steps[number - 1];
    const auto& undo = steps[number];
    if (!step.is_unkept()) continue;
    const bool is_owed = step.is_held || (!undo.has_undo_ended() && (step.is_closing() || step.needs_undo()));
    if (!is_owed || history_.undoing.find(number)) continue;
    if (has_defect(step.end->outcome.end == step_end::withdrawn ? "loser_not_undone" : "failure_not_undone"))
      continue;
    history_.undoing.add(
        {.what = history_entry::event::started, .step = number, .is_closing = step.end->is_closing});
    go_on(step, undo);
  }
}

void run_undos::go_on(std::uint32_t step) {
  if (!history_.undoing.find(step)) return;
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  go_on(steps.at(step - 1), steps.at(step));
}

void run_undos::go_on(const step_state& step, const step_state& undo) {
  const auto number = step.start->step;
  if (history_.closing.find(number) || history_.undoing.find(number + 1)) return;
  if (step.needs_undo() && !undo.has_undo_ended()) {
    history_entry start{history_entry::event::started, number + 1, 0, undo.start->spec};
    start.spec.kind = step_kind::compensate;
    if (undo.late != nullptr) {
      start.spec.call_id = undo.late->spec.call_id;
      if (start.spec.is_function()) history_.set_attempts(start.step, {});
    }
    steps_.address(start);
    history_.undoing.add(start);
    history_.append({history_entry::event::late,
                     start.step,
                     turn_.now(),
                     start.spec,
                     {step_end::withdrawn},
                     /*is_closing=*/true});
    steps_.send(start);
    if (history_.unsent.find(start.step) || steps_.gets_reply(start.spec)) return;
    record_end(start, {});
  }
  // The code may need a worker, and a turn that waits for one stores nothing. So another turn gives it the outcome.
  if (step.is_held) return turn_.post_step(steps_.correlation_of(number));
  history_.undoing.erase(number);
}

std::optional<history_entry> run_undos::find_undo(std::uint32_t step) const {
  auto found = history_.undoing.find(step);
  if (found && found->spec.kind != step_kind::compensate) found.reset();
  return found;
}

void run_undos::end_undo(const history_entry& start, step_outcome how) {
  if (has_defect("failed_undo_counts")) how = {};
  const auto entries = history_.read();
  // Otherwise, the step has succeeded since this undo began, and needs another.
  if (states_of(entries).at(start.step - 1).is_undo_running() || how.end == step_end::skipped) {
    record_end(start, std::move(how));
  } else {
    history_.undoing.erase(start.step);
  }
  go_on(start.step - 1);
}

void run_undos::record_end(const history_entry& start, step_outcome how) {
  if (how.end == step_end::failed) turn_.count(run_event::compensation_failed);
  history_.undoing.erase(start.step);
  steps_.end({history_entry::event::late, start.step, turn_.now(), start.spec, std::move(how)});
}

void run_undos::end_sent_undos() {
  for (auto one = history_.undoing.first_after(0); one; one = history_.undoing.first_after(one->step)) {
    if (one->spec.kind == step_kind::compensate && !steps_.gets_reply(one->spec) &&
        !history_.unsent.find(one->step))
      end_undo(*one, {});
  }
}

void run_undos::repeat_undo(const step_state& undo, bool keeps_key) {
  if (undo.late == nullptr) return;
  history_entry again{history_entry::event::late, undo.start->step, turn_.now(), {}, {step_end::retried}};
  // Call ids are odd.
  again.spec.call_id = undo.late->spec.call_id + (keeps_key ? 0U : 2U);
  history_.append(again);
}

void run_undos::drop_all() {
  for (auto one = history_.undoing.first_after(0); one; one = history_.undoing.first_after(one->step)) {
    if (one->spec.kind == step_kind::compensate) record_end(*one, {step_end::withdrawn});
  }
  history_.undoing.clear();
}

}  // namespace posthorn::workflows
