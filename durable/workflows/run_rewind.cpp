#include "durable/workflows/run_rewind.hpp"

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/workflows/reset_plan.hpp"
#include "durable/workflows/retry_plan.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/start_request.hpp"
#include "durable/workflows/step_states.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <set>

namespace posthorn::workflows {

namespace {

// Returns true if the note has the value that the code was given, which includes its computed defaults.
bool has_given_value(std::string_view note) {
  const auto parsed = parse_json(note, json_nesting_max + 1).value;
  return parsed.is_object() && parsed.get_object().contains("value");
}

}  // namespace

bool run_rewind::restart() {
  expects(history_.closing.empty() && run_.undo_count == 0, "a run starts again only when it owes nothing");
  const auto entries = history_.read();
  if (run_.restart == run_restart::anew) {
    if (run_.next_input) history_.forget_first_input();
    outputs::discard_steps(turn_, [this](const outputs::chunk_origin& of) {
      return run_.next_input || of.continuations == run_.continuations;
    });
    const auto& first = entries.front();
    const bool has_same_input =
        first.spec.input &&
        (!run_.next_input || are_equal(turn_.context().kind, *first.spec.input, *run_.next_input));
    const bool keeps_note = has_same_input && has_given_value(first.note);
    // An approval holds only for the input that it was given for.
    if (has_same_input && !has_defect("retry_drops_signals")) redeliver(messages_for_retry(entries));
    begin_history(run_.next_input ? run_.next_input : first.spec.input);
    if (keeps_note) history_.append({.what = history_entry::event::noted, .note = first.note});
  } else if (run_.restart == run_restart::reset) {
    cut_history(entries);
  } else {
    std::optional<std::vector<history_entry>> plan;
    try {
      plan = plan_retry([this] { return make_code(/*is_probe=*/true); }, entries, run_.is_cancelled);
    } catch (const run_stopped& stopped) {
      if (text_property(turn_.message().properties(), property::type) == requests::retry_type)
        throw permanent_failure{stopped.what()};
      run_.warning = std::string{"it cannot be retried: "} + stopped.what();
      return false;
    }
    if (!plan) return true;
    rewrite_history(std::move(*plan));
  }
  run_.state = run_state::running;
  const auto how = std::exchange(run_.restart, run_restart::none);
  run_.next_input = nullptr;
  run_.is_cancelled = false;
  if (run_.callers.empty()) run_.is_unheard = is_upgraded_everywhere(turn_.context().node.schema);
  run_.cleanup = run_cleanup::none;
  run_.failure.clear();
  run_.warning.clear();
  turn_.memory().reset();
  // A turn that asks a worker runs again for the answer, which the `leave_code` of a reset would then drop.
  // The repeated steps of a retry would then get other times than those from which C++ code has computed deadlines.
  if ((how == run_restart::reset && host_ != nullptr) || (how == run_restart::resume && is_in_cpp_worker())) {
    wake_later();
  } else {
    start_code_();
  }
  return true;
}

// The children of the run start from their beginning too, and so does a parent that has undone its steps since this
// history began. They send their messages again.
std::vector<step_state> run_rewind::messages_for_retry(const std::vector<history_entry>& entries) const {
  auto plan = plan_reset(entries, 1);
  std::set<std::string> repeating;
  for (const auto& step : plan.repeated) {
    const auto& spec = step.start->spec;
    if (spec.kind == step_kind::child && !spec.is_detached)
      repeating.insert(actor_sender + steps_.receiver_of(spec));
  }
  if (run_.next_input && run_.parent_undone_at >= entries.front().at)
    repeating.insert(actor_sender + run_.parent);
  std::erase_if(plan.redelivered, [&repeating](const step_state& step) {
    return repeating.contains(step.end->outcome.result->sender);
  });
  return std::move(plan.redelivered);
}

void run_rewind::redeliver(const std::vector<step_state>& steps) {
  for (auto step = steps.rbegin(); step != steps.rend(); ++step)
    history_.inbox_of(step->start->spec.kind)
        .push_front(*step->end->outcome.result, history_.take_caller(step->start->step));
}

void run_rewind::cut_history(const std::vector<history_entry>& entries) {
  auto plan = plan_reset(entries, run_.reset_step);
  if (!has_defect("reset_drops_signals")) redeliver(plan.redelivered);
  for (auto& entry : plan.kept) {
    if (entry.spec.kind == step_kind::child && !entry.spec.undone_at) entry.spec.undone_at = run_.undone_at;
  }
  if (!run_.warning.empty())
    turn_.context().node.log(log_severity::warning,
                             "the run " + in_quotes(turn_.self()) + " is reset, but " + run_.warning);
  // A later time makes the dropped children run again, as after compensations.
  if (std::ranges::any_of(plan.repeated,
                          [](const auto& step) { return step.start->spec.kind == step_kind::child; }))
    run_.undone_at = std::max(run_.undone_at + 1, turn_.now());
  run_.retried_at = turn_.now();
  run_.progress = nullptr;
  rewrite_history(std::move(plan.kept));
  run_.release.clear();
}

void run_rewind::rewrite_history(std::vector<history_entry> entries) {
  history_.clear();
  run_.nonce = random_id(turn_.context().node);
  const auto steps = states_of(entries);
  outputs::discard_steps(turn_, [&](const outputs::chunk_origin& of) {
    return of.continuations == run_.continuations && (of.step > steps.size() || steps[of.step - 1].is_open());
  });
  for (auto& entry : entries) {
    // Only an early undo, or a message that was never sent, has a late entry without an outcome.
    const auto* const step = entry.step == 0 ? nullptr : &steps.at(entry.step - 1);
    const bool is_repeated = step != nullptr && step->end == nullptr &&
                             step->start->spec.kind != step_kind::on_failure &&
                             (step->is_open() || step->late != nullptr);
    if (is_repeated && entry.what == history_entry::event::late) continue;
    if (step != nullptr && step->is_failed_undo()) run_.is_undo_stuck = true;
    // An earlier attempt with this key may have had its effect, so the step must never count as not started.
    if (is_repeated) entry.spec.is_repeat = entry.spec.call_id != 0;
    if (is_repeated && entry.spec.is_repeat && entry.spec.is_function())
      history_.set_attempts(entry.step, {});
    // Its time begins again.
    if (is_repeated && entry.spec.due != 0) entry.spec.due = turn_.now() + entry.spec.limit.count();
    if (is_repeated) steps_.address(entry);
    history_.append(entry);
    if (is_repeated) steps_.send(entry, /*is_retry=*/true);
  }
}

}  // namespace posthorn::workflows
