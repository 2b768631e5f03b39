#include "durable/workflows/run_start.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/state/actor_entries.hpp"
#include "durable/workflows/run_events.hpp"
#include "durable/workflows/run_names.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/start_request.hpp"
#include "durable/workflows/unread_messages.hpp"
#include "mailbox/message/calling_user.hpp"
#include "persist/tables/actor_records.hpp"

#include <algorithm>

namespace posthorn::workflows {

namespace {

// The reply to a start is the run's result. The holder of a call token needs another right for that of others.
bool may_join_by_start(std::string_view user_text, std::string_view starter) {
  if (!is_token_holder(user_text)) return true;
  const auto holder = calling_user::parse(user_text), first = calling_user::parse(user_in_sender(starter));
  return first && first->via == holder->via && first->issuer == holder->issuer &&
         first->subject == holder->subject;
}

}  // namespace

void run_start::on_start(value input) {
  check_size(turn_.context().kind, input);
  const auto headers = start_headers::of(turn_.message().properties());
  const auto policy = headers.reuse.value_or(workflow_.reuse);
  const bool is_taken = run_.state != run_state::none && !(policy == id_reuse::start_new && run_.has_ended());
  if (is_taken && !may_join_by_start(user_of(turn_.message()), run_.starter))
    return callers_.decline("another user has started the run " + in_quotes(turn_.self()) +
                            ": use another id");
  if (!admit_start(input, policy, headers.parent_continuations)) return;
  const auto again = restart_for_parent();
  if (const auto why = again == run_restart::none ? "" : ending_.undo_in_doubt(); !why.empty())
    return callers_.decline("the run " + in_quotes(turn_.self()) + " cannot run again yet: " + why);
  if (run_.state != run_state::none) callers_.note_joiner();
  if (run_.state == run_state::none) run_.is_unheard = is_upgraded_everywhere(turn_.context().node.schema);
  if (run_.is_unheard && !headers.is_detached && is_from_listener()) run_.is_unheard = false;
  if (run_.has_ended() && again == run_restart::none) {
    callers_.tell(turn_.caller(), raw_turn::reply_way::now);
    return history_.save();
  }
  if (!callers_.add_caller()) return;
  if (run_.state != run_state::none && again == run_restart::none) return history_.save();
  run_.parent_continuations = headers.parent_continuations;
  if (again != run_restart::none) {
    run_.next_input = std::make_shared<const value>(std::move(input));
    return ending_.retry(again);
  }
  begin_run(std::move(input));
  driver_.start_code();
}

void run_start::on_start_request(std::span<const std::byte> body) {
  auto asked = start_request::of(turn_.context().kind, body);
  check_size(turn_.context().kind, asked.input);
  if (!asked.reuse) asked.reuse = start_headers::of(turn_.message().properties()).reuse;
  const bool only_signals =
      asked.message && run_.state != run_state::none && !run_.has_ended() && asked.reuse != id_reuse::refuse;
  if (!only_signals &&
      !admit_start(asked.input, asked.reuse.value_or(workflow_.reuse), run_.parent_continuations))
    return;
  const bool starts = run_.state == run_state::none;
  if (starts) {
    run_.parent = run_record::no_parent;
    run_.is_unheard = is_upgraded_everywhere(turn_.context().node.schema);
    begin_run(std::move(asked.input));
  }
  if (asked.message && (!run_.has_live_code() || run_.is_cancelled))
    return callers_.decline(std::string{run_ended_reason});
  if (asked.message && !driver_.keep_message(asked.read_by, *asked.message)) return;
  if (asked.read_by != step_kind::update)
    callers_.reply_json(starts ? R"({"started":true})" : R"({"started":false})");
  if (starts && asked.delay.count() != 0) {
    run_.begins_at = turn_.now() + asked.delay.count();
    turn_.remind_step(run_reminder, asked.delay, steps_.correlation_of(0));
    return history_.save();
  }
  if (starts) return driver_.start_code();
  if (asked.message) driver_.offer_messages();
}

// The history begins again, so that the time of the code begins now. It must not go back for a signal that has waited.
void run_start::end_delay() {
  run_.begins_at = 0;
  begin_history(history_.read().front().spec.input, run_.key_state);
  run_.last_since = turn_.now();
  wake_later();
  history_.save();
}

void run_start::begin_run(value input) {
  run_.state = run_state::running;
  run_.started_at = turn_.now();
  if (run_.parent == run_record::no_parent) run_.starter = sender_of_message(turn_);
  if (const auto* const trace = turn_.context().trace) {
    run_.traceparent = trace->traceparent();
    run_.tracestate = trace->state();
  }
  turn_.count(run_event::started);
  const bool is_child = run_.parent != run_record::no_parent;
  begin_history(std::make_shared<const value>(std::move(input)),
                is_child ? requests::options::of(turn_.message().properties()).key_seed : 0);
}

bool run_start::admit_start(const value& input, id_reuse policy, std::uint64_t parent_continuations) {
  if (run_.state == run_state::none) return admit_first_start(policy);
  if (has_defect("reuse_joins")) return true;
  const bool is_parent = is_from_parent();
  const auto asked = requests::options::of(turn_.message().properties());
  const auto first = history_.first_input();
  const bool is_other = first && !are_equal(turn_.context().kind, *first, input);
  const bool is_later = is_parent && parent_continuations != run_.parent_continuations;
  // A parent that was retried or reset repeats its step, which is no reuse.
  if (is_parent && (asked.undone_at > run_.parent_undone_at || (asked.is_retried && !is_other && !is_later)))
    return true;
  if (policy == id_reuse::start_new && run_.has_ended()) return replace_run();
  if (!is_other && !is_later) return true;
  turn_.count(run_event::other_input);
  const auto conflict = "the run " + in_quotes(turn_.self()) +
                        (is_other ? " exists with another input"
                                  : " was started before its parent continued as new or was replaced");
  if (policy != id_reuse::join) {
    callers_.decline(conflict +
                     (run_.has_ended() ? ": use another id, or the policy 'new'" : ", and has not ended"));
    return false;
  }
  if (auto& node = turn_.context().node; node.deaths.take(node.now()))
    node.log(log_severity::warning,
             conflict + ", and this start gets its result: use another id, or another policy than 'join'");
  return true;
}

bool run_start::admit_first_start(id_reuse policy) {
  if (policy == id_reuse::start_new || !has_kept_name(turn_)) return true;
  // A parent that was retried or reset repeats its step, which is no reuse.
  const auto asked = requests::options::of(turn_.message().properties());
  if (is_from_parent() && (asked.is_retried || asked.undone_at != 0)) return true;
  callers_.decline("the run " + in_quotes(turn_.self()) +
                   " has ended, and its history is erased: use another id, or the policy 'new'");
  return false;
}

bool run_start::replace_run() {
  const auto why = run_.has_failed_compensation ? "retry or skip its failed compensation"
                   : !run_.callers.empty()      ? "its parent still waits for it"
                                                : ending_.undo_in_doubt();
  if (!why.empty()) {
    callers_.decline("the run " + in_quotes(turn_.self()) + " cannot be replaced: " + why);
    return false;
  }
  steps_.forget_closing();
  history_.clear();
  dead_letter_unread(turn_, history_);
  history_.signals.clear();
  history_.updates.clear();
  history_.forget_first_input();
  if (!turn_.context().kind.outputs.empty()) turn_.context().entries->erase_prefix({actor_entry::output_tag});
  turn_.cancel_reminder(run_reminder);
  turn_.memory().reset();
  // Children of the old run can tell the new one from it.
  run_ = {.continuations = run_.continuations + 1};
  return true;
}

bool run_start::is_from_parent() const {
  const auto caller = turn_.caller();
  return requests::is_step(caller.to, caller.correlation) &&
         (run_.parent.empty() || run_.parent == caller.to);
}

// An actor names itself as `reply_to` in each message, and a schedule only counts the failures of its runs.
bool run_start::is_from_listener() const {
  const auto to = turn_.reply_to().value_or("");
  const auto correlation = turn_.correlation_id().value_or("");
  if (to.empty() || is_builtin_actor(to) || correlation.starts_with(requests::unawaited_prefix)) return false;
  const auto& node = turn_.context().node;
  return is_name_of_client(to) || requests::options::of(turn_.message().properties()).replies_always ||
         correlation.starts_with(requests::question_start) ||
         !kinds_of(node).may_lack_handler(to, error_reply_type);
}

// Notes who starts the run. Only the parent that first started it can make it run again.
run_restart run_start::restart_for_parent() {
  const auto caller = turn_.caller();
  const bool is_step = requests::is_step(caller.to, caller.correlation);
  if (run_.state == run_state::none) run_.parent = is_step ? caller.to : run_record::no_parent;
  if (!is_from_parent()) return run_restart::none;
  const auto asked = requests::options::of(turn_.message().properties());
  const bool was_undone = asked.undone_at > run_.parent_undone_at;
  run_.parent_undone_at = std::max(run_.parent_undone_at, asked.undone_at);
  if (run_.state == run_state::none) run_.undone_at = asked.undone_at;
  if (!run_.has_ended() || run_.state == run_state::terminated || has_defect("child_not_rerun"))
    return run_restart::none;
  // The parent has not undone what the run did when an operator retried it later.
  if (was_undone && run_.retried_at < asked.undone_at) return run_restart::anew;
  return (was_undone || asked.is_retried) && run_.state != run_state::completed ? run_restart::resume
                                                                                : run_restart::none;
}

void run_start::on_join() {
  if (callers_.refuse_if_missing()) return;
  if (run_.state == run_state::none) throw run_stopped{stop_reason(turn_)};
  if (run_.is_unheard && is_from_listener()) {
    run_.is_unheard = false;
    if (run_.state == run_state::failed) history_.save();
  }
  if (run_.has_ended()) return callers_.tell(turn_.caller(), raw_turn::reply_way::now);
  callers_.note_joiner();
  if (callers_.add_caller()) history_.save();
}

}  // namespace posthorn::workflows
