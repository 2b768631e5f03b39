// The part of a run's turn that ends the run: cancellations, compensations, retries, and an operator's commands.
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/workflows/retry_plan.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/start_request.hpp"
#include "durable/workflows/step_states.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::workflows {

namespace {

// Returns true if a reply may still come that makes its undo necessary.
bool may_need_undo(const step_state& step) {
  const auto& spec = step.start->spec;
  return step.is_unknown() && spec.has_undo && step.end->outcome.end != step_end::done &&
         (spec.kind == step_kind::ask || spec.kind == step_kind::call) &&
         step.late->outcome.reason != unconfirmed_reason;
}

// Returns true if the note has the value that the code was given, which includes its computed defaults.
bool has_given_value(std::string_view note) {
  const auto parsed = parse_json(note, json_nesting_max + 1).value;
  return parsed.is_object() && parsed.get_object().contains("value");
}

std::string unresolved_in_words(const step_state& step) {
  constexpr std::size_t reason_size_max = 300;
  const auto which =
      "step " + std::to_string(step.start->step) + " (" + step_in_words(step.start->spec) + ")";
  if (step.is_unknown()) return "the outcome of " + which + " is unknown";
  return "the compensation in " + which + " has failed: " +
         std::string{cut_between_characters(without_stack(step.end->outcome.reason), reason_size_max)};
}

}  // namespace

// --- compensating ---

void run_turn::fail(const std::string& why) {
  run_.state = run_state::compensating;
  run_.failure = why;
  if (run_.is_cancellation_deferred()) run_.cleanup = run_cleanup::none;
  fail_updates();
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

void run_turn::compensate_next() {
  expects(run_.state == run_state::compensating, "only a compensating run starts compensations");
  if (run_.cleanup == run_cleanup::waiting && (history_.closing.empty() || has_defect("cleanup_early")))
    return start_cleanup();
  if (!history_.closing.empty()) return;
  std::vector<history_entry> entries;
  std::vector<step_state> steps;
  const auto needs_undo = [&](std::uint32_t step) {
    if (const auto* const settled = functions_ != nullptr ? functions_->settled_step(step) : nullptr)
      return settled->needs_undo();
    if (steps.empty()) steps = states_of(entries = history_.read());
    return steps.at(step - 1).needs_undo();
  };
  while (auto spec = history_.pop_undo()) {
    if (spec->undoes != 0 && !needs_undo(spec->undoes)) continue;
    spec->kind = step_kind::compensate;
    history_entry start{history_entry::event::started, run_.step_count + 1, 0, std::move(*spec)};
    steps_.address(start);
    history_.append(start);
    steps_.send(start);
    if (!history_.unsent.empty() || steps_.gets_reply(start.spec)) return;
    history_.append({history_entry::event::ended, start.step, turn_.now()});
  }
  note_unresolved();
  if (run_.restart != run_restart::none && !run_.has_failed_compensation && restart()) return;
  end(run_.is_cancelled ? run_state::cancelled : run_state::failed);
}

void run_turn::end_compensation(step_outcome how) {
  if (has_defect("failed_undo_counts")) how = {};
  if (how.end == step_end::failed) turn_.count(run_event::compensation_failed);
  steps_.end(
      {history_entry::event::ended, run_.step_count, turn_.now(), {step_kind::compensate}, std::move(how)});
  compensate_next();
  history_.save();
}

// The undo of a request is sent however late that succeeds, even if the run has ended by then.
void run_turn::on_reply_after_unknown(std::uint32_t step) {
  if (step > run_.step_count ||
      text_property(turn_.message().properties(), property::type) == requests::due_type)
    return;
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  const auto& spec = steps.at(step - 1).start->spec;
  if (!steps[step - 1].is_unknown() || !spec.has_undo || spec.is_function()) return;
  if (steps[step - 1].end->outcome.end == step_end::done) return;
  const auto how = outcome_of_reply(spec);
  history_.append({history_entry::event::late, step, turn_.now(), {}, how});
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

void run_turn::note_unresolved() {
  constexpr std::size_t named_max = 5;
  const auto entries = history_.read();
  std::size_t count = 0;
  run_.warning.clear();
  run_.has_failed_compensation = false;
  for (const auto& step : states_of(entries)) {
    if (!step.is_unknown() && !step.is_failed_compensation()) continue;
    if (step.is_failed_compensation()) run_.has_failed_compensation = run_.state != run_state::terminated;
    if (++count <= named_max) run_.warning += (count == 1 ? "" : "; ") + unresolved_in_words(step);
  }
  if (count > named_max) run_.warning += "; and " + std::to_string(count - named_max) + " more";
}

std::string run_turn::undo_in_doubt() const {
  if (run_.warning.empty() || (run_.state != run_state::failed && run_.state != run_state::cancelled))
    return {};
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  const auto found = std::ranges::find_if(steps, may_need_undo);
  if (found == steps.end()) return {};
  const auto number = std::to_string(found->start->step);
  return "step " + number + " (" + step_in_words(found->start->spec) +
         ") may still succeed, and then needs its undo. Wait for its reply, or skip step " + number;
}

void run_turn::end(run_state how) {
  run_.state = how;
  run_.ended_at = turn_.now();
  run_.restart = run_restart::none;
  run_.next_input = nullptr;
  if (how == run_state::completed) {
    run_.failure.clear();
    std::vector<reply_address> parents;
    for (const auto& text : run_.callers) {
      if (history_.closing.empty()) break;
      if (auto caller = reply_address::parse(text).value(); caller.to == run_.parent)
        parents.push_back(std::move(caller));
    }
    if (parents.empty()) {
      steps_.close_successes();
    } else if (steps_.cancel_successes()) {
      for (const auto& parent : parents) tell(parent, raw_turn::reply_way::early);
    }
  }
  if (run_.cleanup != run_cleanup::started) run_.cleanup = run_cleanup::none;
  fail_updates();
  turn_.count(how == run_state::completed   ? run_event::completed
              : how == run_state::failed    ? run_event::failed
              : how == run_state::cancelled ? run_event::cancelled
                                            : run_event::terminated);
  for (auto left = run_.signal_count + run_.update_count; left != 0; --left)
    turn_.count(run_event::unread_signal);
  if (auto& node = turn_.context().node; !run_.warning.empty() && node.deaths.take(node.now()))
    node.log(log_severity::warning, "the run " + in_quotes(turn_.self()) + " has ended, but " + run_.warning);
  tell_callers();
  turn_.remind_step(run_reminder, workflow_.retention, steps_.correlation_of(0));
}

// A parent may compensate its child as soon as it has the result, so it waits for the child's closing steps.
void run_turn::tell_callers() {
  std::erase_if(run_.callers, [this](const std::string& text) {
    const auto caller = reply_address::parse(text).value();
    if (run_.state == run_state::completed && !history_.closing.empty() && caller.to == run_.parent)
      return false;
    tell(caller, raw_turn::reply_way::deferred);
    return true;
  });
}

void run_turn::tell(const reply_address& caller, raw_turn::reply_way how) {
  if (run_.state == run_state::completed) return reply_with(caller, run_.result, how);
  const auto why = run_.warning.empty() ? run_.failure : joined_reason(run_.failure, "; " + run_.warning);
  turn_.reply_error(caller, why, how, find_exception(why));
}

requests::exception_mark run_turn::find_exception(std::string_view reason) const {
  // A reason may have only the start of a step's error.
  constexpr std::size_t compared_size_max = 60;
  auto out = requests::exception_mark::none;
  const auto entries = history_.read();
  for (const auto& step : states_of(entries)) {
    if (step.end == nullptr || step.end->outcome.end != step_end::failed) continue;
    const auto& how = step.end->outcome;
    const bool has_attempts = step.start->spec.is_function() || step.start->spec.kind == step_kind::call;
    if (!how.is_exception && (!has_attempts || how.is_refusal || how.is_handled)) continue;
    const auto text = without_details(how.reason).substr(size_of_error_info(how.reason), compared_size_max);
    const auto at = reason.find(text);
    if (at < without_details(reason).size() && !text.empty()) return requests::exception_mark::whole;
    if (at != std::string_view::npos) out = requests::exception_mark::details;
  }
  return out;
}

// --- cancelling, skipping and terminating ---

bool run_turn::refuse_if_missing() {
  if (run_.state != run_state::none || !stop_reason(turn_).empty()) return false;
  turn_.mark_not_found();
  refuse("there is no run " + in_quotes(turn_.self()));
  turn_.forget();
  return true;
}

void run_turn::leave_code() {
  run_.begins_at = 0;
  if (run_.state == run_state::none) {
    run_.started_at = turn_.now();
    begin_history(nullptr);
  }
  turn_.memory().reset();
  turn_.retry_stopped();
  if (host_ != nullptr) host_->leave_code();
}

bool run_turn::release_joiner(std::string_view from, std::string_view correlation) {
  // Early releases have recorded no parent.
  if (from.empty() || run_.parent.empty() || run_.parent == from) return false;
  std::erase_if(run_.callers, [&](const std::string& text) {
    const auto caller = reply_address::parse(text).value();
    if (caller.to != from || caller.correlation != correlation) return false;
    turn_.reply_status(caller, requests::withdrawn_type, raw_turn::reply_way::deferred);
    return true;
  });
  history_.save();
  return true;
}

void run_turn::on_cancel(const std::string& reason) {
  if (refuse_if_missing()) return;
  const auto why = reason.empty() ? "the run was cancelled" : "the run was cancelled: " + reason;
  if (run_.is_cleaning_up() || run_.is_cancellation_deferred()) {
    if (!stop_reason(turn_).empty()) skip_cleanup();
  } else if (must_defer_cancellation()) {
    defer_cancellation(why);
  } else if (run_.state <= run_state::running ||
             (run_.restart == run_restart::reset && !is_undone(history_.read()))) {
    begin_cancellation(why);
  } else if (std::exchange(run_.restart, run_restart::none) != run_restart::none) {
    run_.is_cancelled = true;
    run_.failure = why;
  } else if (!run_.is_cancelled) {
    return refuse("the run is " + std::string{to_string(run_.state)} + ", and cannot be cancelled");
  }
  history_.save();
}

void run_turn::on_terminate(const std::string& reason) {
  if (refuse_if_missing() || run_.state == run_state::terminated) return;
  if (run_.has_ended() && !run_.has_failed_compensation)
    return refuse("the run is " + std::string{to_string(run_.state)} + ", and cannot be terminated");
  leave_code();
  run_.state = run_state::terminated;
  run_.failure = run_.failure.empty() ? "the run was terminated"
                                      : joined_reason(run_.failure, "; then it was terminated");
  if (!reason.empty()) run_.failure = joined_reason(run_.failure, ": " + reason);
  steps_.withdraw_all(history_.read());
  history_.clear_undo();
  note_unresolved();
  end(run_state::terminated);
  history_.save();
}

void run_turn::on_skip(std::uint32_t step) {
  if (refuse_if_missing()) return;
  if ((run_.is_cleaning_up() || run_.is_cancellation_deferred()) && step == 0) {
    skip_cleanup();
    return history_.save();
  }
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  const auto found = std::ranges::find_if(steps, [&](const step_state& one) {
    if ((step != 0 && one.start->step != step) || one.start->spec.kind == step_kind::on_cancel) return false;
    if (one.is_failed_compensation()) return step != 0 || run_.has_ended();
    if (may_need_undo(one)) return run_.has_ended() && (step != 0 || !run_.has_failed_compensation);
    return run_.state == run_state::compensating && (one.is_open() || one.is_closing());
  });
  if (found == steps.end()) {
    return refuse(
        (step == 0 ? "the run has nothing to skip" : "step " + std::to_string(step) + " cannot be skipped") +
        ": only a failed compensation can, or a step that a compensating run waits for, or a call whose undo "
        "is in doubt");
  }
  const auto& start = *found->start;
  if (found->is_closing()) {
    steps_.close(start, {step_end::unknown, nullptr, "an operator has ended the wait for it"});
  } else if (found->is_open()) {
    if (start.spec.is_function()) leave_code();
    steps_.end({history_entry::event::ended, start.step, turn_.now(), start.spec, {step_end::skipped}});
  } else {
    history_.append({history_entry::event::late, start.step, turn_.now(), {}, {step_end::skipped}});
  }
  if (!found->is_closing()) turn_.count(run_event::compensation_skipped);
  if (run_.has_ended()) {
    note_unresolved();
    turn_.remind_step(run_reminder, workflow_.retention, steps_.correlation_of(0));
  } else if (!found->is_failed_compensation()) {
    compensate_next();
  }
  history_.save();
}

// --- retrying ---

void run_turn::on_retry() {
  if (refuse_if_missing()) return;
  if (!stop_reason(turn_).empty() || !history_.unsent.empty()) {
    turn_.memory().reset();
    return turn_.retry_stopped();
  }
  const auto entries = history_.read();
  if (!run_.lost_steps.empty()) {
    const auto steps = states_of(entries);
    for (const auto step : std::exchange(run_.lost_steps, {})) steps_.send_again(*steps.at(step - 1).start);
    return history_.save();
  }
  const bool owes_undo = std::ranges::any_of(states_of(entries), &step_state::is_failed_compensation);
  if (run_.state != run_state::failed && !(run_.state == run_state::cancelled && owes_undo))
    return refuse("the run is " + std::string{to_string(run_.state)} +
                  ": only a failed or stopped run can be retried");
  if (const auto why = run_.is_cancelled ? "" : undo_in_doubt(); !why.empty())
    return refuse("the run cannot be retried yet: " + why);
  run_.retried_at = turn_.now();
  retry(run_.is_cancelled ? run_restart::none : run_restart::resume);
}

// The run first makes up for the compensations that have failed, and waits for its closing steps.
void run_turn::retry(run_restart how) {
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

bool run_turn::is_undone(const std::vector<history_entry>& entries) {
  const auto guard =
      std::ranges::find(entries, step_kind::on_cancel, [](const auto& one) { return one.spec.kind; });
  const auto cleanup = std::find_if(
      guard, entries.end(), [&](const auto& one) { return one.step == guard->step && one.is_delivery(); });
  return std::any_of(cleanup, entries.end(),
                     [](const auto& one) { return one.what == history_entry::event::started; }) ||
         has_step(entries, step_kind::compensate);
}

void run_turn::rewrite_history(std::vector<history_entry> entries) {
  history_.clear();
  run_.nonce = random_id(turn_.context().node);
  const auto steps = states_of(entries);
  outputs::discard_steps(turn_, [&](const outputs::chunk_origin& of) {
    return of.continuations == run_.continuations && (of.step > steps.size() || steps[of.step - 1].is_open());
  });
  for (auto& entry : entries) {
    // Only a message that was never sent has a late entry without an outcome.
    const auto* const step = entry.step == 0 ? nullptr : &steps.at(entry.step - 1);
    const bool is_repeated =
        step != nullptr && step->end == nullptr && (step->is_open() || step->late != nullptr);
    if (is_repeated && entry.what == history_entry::event::late) continue;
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

// Returns false if the code does not match the history. It may leave the turn waiting.
bool run_turn::restart() {
  auto entries = history_.read();
  if (run_.restart == run_restart::anew) {
    if (run_.next_input) history_.forget_first_input();
    outputs::discard_steps(turn_, [this](const outputs::chunk_origin& of) {
      return run_.next_input || of.continuations == run_.continuations;
    });
    const auto& first = entries.front();
    const bool keeps_note =
        has_given_value(first.note) && first.spec.input &&
        (!run_.next_input || are_equal(turn_.context().kind, *first.spec.input, *run_.next_input));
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
  run_.cleanup = run_cleanup::none;
  run_.failure.clear();
  run_.warning.clear();
  turn_.memory().reset();
  // A turn that asks a worker runs again for the answer, which the `leave_code` of a reset would then drop.
  // The repeated steps of a retry would then get other times than those from which C++ code has computed deadlines.
  if ((how == run_restart::reset && host_ != nullptr) || (how == run_restart::resume && is_in_cpp_worker())) {
    wake_later();
  } else {
    with_execution(nullptr, /*is_new=*/true);
  }
  return true;
}

}  // namespace posthorn::workflows
