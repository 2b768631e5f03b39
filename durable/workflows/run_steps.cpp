#include "durable/workflows/run_steps.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/calls/call_replies.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/stop_times.hpp"
#include "durable/turns/translation.hpp"
#include "durable/workflows/execution.hpp"
#include "durable/workflows/run_clock.hpp"
#include "durable/workflows/step_keys.hpp"
#include "durable/workflows/step_states.hpp"
#include "mailbox/routing/topology.hpp"

#include <algorithm>

namespace posthorn::workflows {

namespace {

std::string reminder_of(std::uint32_t step) { return "step " + std::to_string(step); }

std::string attempt_reminder_of(std::uint32_t step) { return "attempt " + std::to_string(step); }

bool may_be_running(const history_entry& ended) {
  const auto how = ended.outcome.end;
  if (how == step_end::done || ended.spec.is_detached) return false;
  // An activity may give a call up while an attempt that has timed out goes on.
  if (ended.spec.kind == step_kind::call) return !ended.outcome.is_refusal || ended.outcome.is_repeat;
  if (ended.spec.kind == step_kind::function) return true;
  return (ended.spec.kind == step_kind::child || ended.spec.has_undo) && how != step_end::failed;
}

history_entry closing_entry_of(const history_entry& ended) {
  const auto& spec = ended.spec;
  return {
      history_entry::event::started, ended.step, ended.at, {spec.kind, spec.name, nullptr, spec.result_type}};
}

}  // namespace

// A call and its cancellation must reach the same queue of an activity, which a router would not ensure.
std::string run_steps::receiver_of(const step_spec& spec) const {
  if (!spec.receiver.empty()) return spec.receiver;
  if (spec.is_function()) return spec.name;
  const bool may_be_activity = spec.kind == step_kind::compensate && spec.name.find('/') == std::string::npos;
  if (spec.kind != step_kind::call && !(may_be_activity && turn_.is_actor(spec.name + "/1")))
    return spec.name;
  auto queue = turn_.address_of_activity(spec.name);
  return queue.starts_with("routers/") ? spec.name + "/1" : queue;
}

bool run_steps::gets_reply(const step_spec& spec) const {
  return spec.kind == step_kind::compensate ? spec.is_function() || turn_.is_actor(receiver_of(spec))
                                            : has_outcome(spec.kind);
}

void run_steps::address(history_entry& start) const {
  auto& spec = start.spec;
  spec.started_at = start.at = turn_.now();
  if (spec.has_deadline() && spec.until == 0)
    spec.due_on_clock = run_clock{turn_}.time_of(spec.due != 0 ? spec.due : start.at + spec.limit.count());
  if (spec.kind == step_kind::child) name_child(start);
  if (spec.kind != step_kind::call && spec.kind != step_kind::compensate && spec.kind != step_kind::function)
    return;
  if (auto receiver = receiver_of(spec); receiver != spec.name) spec.receiver = std::move(receiver);
  if (spec.call_id == 0) spec.call_id = id_of_step(history_.record, start);
}

// The id begins like that of the parent, so that a shard key can keep the two together.
void run_steps::name_child(history_entry& start) const {
  auto& spec = start.spec;
  constexpr std::size_t shared_size_max = 100;
  const auto kind = spec.name.substr(0, spec.name.find('/'));
  if (!spec.receiver.empty() || spec.name.size() > kind.size() + 1 ||
      turn_.context().where.find_queue(spec.name) != nullptr)
    return;
  spec.receiver = kind + '/' + std::string{cut_between_characters(turn_.id(), shared_size_max)} + '.' +
                  type_text(id_of_step(history_.record, start)).substr(2);
}

// --- sending ---

void run_steps::send(const history_entry& start, bool is_retry) {
  const auto& spec = start.spec;
  if (!traits_of(spec.kind).is_sent) return;
  if (spec.until != 0) {
    turn_.remind_step_at(reminder_of(start.step), spec.until, correlation_of(start.step));
  } else if (spec.has_deadline()) {
    const auto left = spec.due != 0 ? std::chrono::milliseconds{spec.due - turn_.now()} : spec.limit;
    turn_.remind_step(reminder_of(start.step), left, correlation_of(start.step));
  }
  if (spec.is_function()) return ask_for_attempt(start.step);
  if (!spec.input) return;
  if (history_.unsent.empty()) {
    if (try_post(start, is_retry)) return;
    ask_for_resend();
  }
  history_.unsent.add(start);
}

void run_steps::send_omitted() {
  for (const auto& [number, start] : std::exchange(omitted_, {})) send(start);
}

bool run_steps::try_post(const history_entry& start, bool is_retry) {
  const auto& sent = turn_.context().sent;
  const auto count = [&sent] {
    return sent.parcels.size() + sent.writes.transfers.size() + sent.passed.size();
  };
  const auto before = count();
  try {
    post(start, is_retry);
    return true;
  } catch (const turn_error&) {
    // Only a failed turn takes back a publish that has reached some of its queues.
    if (count() != before) throw;
    return false;
  }
}

void run_steps::post(const history_entry& start, bool is_retry) {
  const auto& spec = start.spec;
  const auto& input = *spec.input;
  const auto message = input.json_type.empty()
                           ? typed_message{type_text(input.type), input.body}
                           : typed_message{input.json_type, input.body, body_format::json};
  if (spec.kind == step_kind::publish) return turn_.publish_raw(spec.name, spec.routing_key, message);
  if (!gets_reply(spec))
    return turn_.post_raw(spec.name, message, {.delay = std::chrono::milliseconds{spec.delay}});
  const auto receiver = receiver_of(spec);
  // The run would take its own request for the reply.
  if (receiver == turn_.self())
    throw turn_error{"a run cannot call itself or be its own child: give the step another id"};
  if (spec.kind == step_kind::call && !turn_.is_actor(receiver))
    throw turn_error{"there is no activity " + in_quotes(spec.name) + ": add it"};
  field_table headers;
  if (spec.kind != step_kind::call) {
    headers.set(requests::reply_always_header, field_value::of_bool(true));
  } else if (spec.has_deadline()) {
    headers.set(requests::deadline_header, field_value::of_long(start.at + spec.limit.count()));
  }
  if (spec.call_id != 0)
    headers.set(requests::call_id_header,
                field_value::of_string(turn_.self() + '#' + std::to_string(spec.call_id)));
  if (spec.kind == step_kind::child) add_child_headers(start, is_retry, headers);
  spec.options.add_headers(headers);
  const auto& in = turn_.context();
  const auto kind =
      spec.kind == step_kind::ask ? nullptr : kinds_of(in.node).find_kind(kind_in_name(receiver));
  const auto other = translate(in.kind, kind.get(), message,
                               spec.kind == step_kind::child ? message_role::input : message_role::by_name);
  turn_.post_raw(receiver, other ? other->view() : message,
                 {.correlation = correlation_of(start.step), .with_reply_to = true, .headers = &headers});
}

void run_steps::add_child_headers(const history_entry& start, bool is_retry, field_table& to) const {
  const auto& spec = start.spec;
  const auto& run = history_.record;
  to.set(requests::key_seed_header, field_value::of_long(static_cast<std::int64_t>(id_of_step(run, start))));
  if (const auto at = spec.undone_at.value_or(run.undone_at); at != 0)
    to.set(requests::undone_header, field_value::of_long(at));
  if (is_retry) to.set(requests::retried_header, field_value::of_bool(true));
  if (spec.is_detached) to.set(requests::detached_header, field_value::of_bool(true));
  if (spec.reuse) to.set(requests::reuse_header, field_value::of_string(to_string(*spec.reuse)));
  if (run.continuations != 0)
    to.set(requests::continuations_header,
           field_value::of_long(static_cast<std::int64_t>(run.continuations)));
}

void run_steps::ask_for_resend() { turn_.post_step(correlation_of(0, step_id::role::resend)); }

void run_steps::ask_for_attempt(std::uint32_t step, std::chrono::milliseconds after) {
  const auto correlation = correlation_of(step, step_id::role::attempt);
  after.count() > 0 ? turn_.remind_step(attempt_reminder_of(step), after, correlation)
                    : turn_.post_step(correlation);
}

void run_steps::resend() {
  for (std::uint32_t sent = 0; const auto next = history_.unsent.first_after(sent);) {
    const bool is_retry = next->at == history_.record.retried_at;
    if (sent == 0) {
      post(*next, is_retry);
    } else if (!try_post(*next, is_retry)) {
      return ask_for_resend();
    }
    history_.unsent.erase(next->step);
    sent = next->step;  // g++ 12 would destroy `next` before the loop's increment.
  }
}

// --- ending ---

void run_steps::end(history_entry entry) {
  if (omitted_.erase(entry.step) != 0) return history_.append(entry);
  // The step was held, so it has ended before for all but the code.
  if (const auto held = history_.undoing.find(entry.step)) {
    entry.is_closing = held->is_closing;
    if (!history_.closing.find(entry.step) && !history_.undoing.find(entry.step + 1))
      history_.undoing.erase(entry.step);
    return history_.append(entry);
  }
  const auto& spec = entry.spec;
  const auto how = entry.outcome.end;
  if (spec.kind == step_kind::call || spec.kind == step_kind::function || spec.kind == step_kind::compensate)
    outputs::settle_step(turn_, {entry.step, history_.record.continuations}, how == step_end::done);
  const bool was_due = how == step_end::timed_out || (spec.kind == step_kind::sleep && how == step_end::done);
  if (spec.has_deadline() && !was_due) turn_.cancel_reminder(reminder_of(entry.step));
  const auto has_earlier_attempt = [&] {
    if (spec.kind == step_kind::function) return entry.step != settled_;
    return (spec.kind == step_kind::call || spec.kind == step_kind::child) &&
           requests::options::of(turn_.message().properties()).is_unconfirmed &&
           turn_.correlation_id() == correlation_of(entry.step);
  };
  if (history_.unsent.erase(entry.step)) {
    // The steps behind it need not wait for the back-off.
    turn_.retry_stopped();
  } else if (how == step_end::done && has_earlier_attempt()) {
    entry.is_closing = true;
    history_.closing.add(closing_entry_of(entry));
    if (spec.is_function()) ask_for_attempt(entry.step);
  } else if (may_be_running(entry) && entry.step != settled_) {
    entry.is_closing = true;
    cancel(entry);
  } else if (spec.kind == step_kind::compensate && how > step_end::failed &&
             (spec.is_function() || receiver_of(spec) != spec.name)) {
    cancel(entry);
  }
  history_.append(entry);
}

void run_steps::cancel(const history_entry& ended) {
  const auto& spec = ended.spec;
  if (ended.is_closing) history_.closing.add(closing_entry_of(ended));
  if (spec.kind == step_kind::child) {
    const auto& lost = history_.record.lost_steps;
    if (std::ranges::find(lost, ended.step) != lost.end()) wait_for_closing(ended.step, turn_.now());
    // The child confirms with its reply to the step.
    const auto body = json_text(boost::json::object{{"reason", "its parent no longer waits for it"},
                                                    {"from", turn_.self()},
                                                    {"correlation", correlation_of(ended.step)}});
    return turn_.post_raw(
        receiver_of(spec),
        {std::string{requests::cancel_type}, std::as_bytes(std::span{body}), body_format::json}, {},
        /*must_exist=*/false);
  }
  if (spec.is_function() || spec.kind == step_kind::ask) {
    const auto& in = turn_.context();
    const auto stop_time = spec.is_function() ? latest_stop(in.node, in.epochs) - in.when.now : 0;
    if (ended.is_closing)
      wait_for_closing(ended.step, turn_.now() + std::max(calls::closing_time_limit.count(), stop_time));
    if (!spec.is_function()) return;
    // The abort must not come before this turn is durable.
    turn_.cancel_reminder(attempt_reminder_of(ended.step));
    return ask_for_attempt(ended.step);
  }
  field_table headers;
  if (ended.is_closing) {
    const auto& node = turn_.context().node;
    const auto deadline = calls::end_of_wait(node, kinds_of(node).find_kind(spec.name).get(), turn_.now());
    wait_for_closing(ended.step, deadline);
    headers.set(requests::started_header, field_value::of_long(spec.started_at));
    headers.set(requests::cancelled_header, field_value::of_long(turn_.now()));
    headers.set(requests::deadline_header, field_value::of_long(deadline));
  }
  turn_.post_status(receiver_of(spec), requests::cancel_type,
                    {.correlation = correlation_of(ended.step),
                     .with_reply_to = true,
                     .headers = &headers,
                     .is_urgent = true});
}

void run_steps::cancel_again(const history_entry& start) {
  auto ended = start;
  ended.spec.started_at = start.at;
  ended.is_closing = history_.closing.erase(start.step);
  expects(ended.is_closing, "only a closing step is cancelled again");
  cancel(ended);
}

// A child has cancelled its own when it completed.
void run_steps::cancel_earlier_attempts(const history_entry& start) {
  if (start.spec.kind != step_kind::child && history_.closing.find(start.step)) cancel_again(start);
}

void run_steps::withdraw_all(const std::vector<history_entry>& entries, bool keeps_cleanup) {
  for (const auto& step : states_of(entries)) {
    if (keeps_cleanup && step.start->spec.kind == step_kind::on_cancel) continue;
    const auto number = step.start->step;
    if (step.is_open() || step.is_held) {
      end({history_entry::event::ended,
           number,
           turn_.now(),
           step.start->spec,
           {step_end::withdrawn, nullptr, std::string{run_ended_reason}}});
    } else if (step.is_closing_success()) {
      cancel_earlier_attempts(*step.start);
    } else if (!history_.undoing.find(number) && history_.unsent.erase(number)) {
      history_.append({history_entry::event::late,
                       number,
                       turn_.now(),
                       {},
                       {step_end::withdrawn, nullptr, "the message was never sent"}});
      turn_.retry_stopped();
    }
  }
}

void run_steps::wait_for_closing(std::uint32_t step, std::int64_t until) {
  turn_.remind_step(reminder_of(step), std::chrono::milliseconds{std::max(until, turn_.now()) - turn_.now()},
                    correlation_of(step, step_id::role::overdue));
}

void run_steps::close(const history_entry& closing, step_outcome how) {
  history_.closing.erase(closing.step);
  if (closing.spec.kind != step_kind::child) turn_.cancel_reminder(reminder_of(closing.step));
  // The run stops waiting for its attempts.
  if (closing.spec.kind == step_kind::function && how.end == step_end::unknown) ask_for_attempt(closing.step);
  // The outcome of a success is known. The run names that step only if it has given up waiting for an attempt.
  if (how.end == step_end::unknown &&
      (how.reason == unconfirmed_reason || history_.record.state == run_state::running)) {
    const auto entries = history_.read();
    if (states_of(entries).at(closing.step - 1).is_closing_success()) how = {step_end::withdrawn};
  }
  if (how.end == step_end::unknown) {
    turn_.count(run_event::unknown_outcome);
    history_.record.had_unknown_outcome = true;
  }
  history_.append({history_entry::event::late, closing.step, turn_.now(), {}, std::move(how)});
}

void run_steps::close_successes() {
  if (history_.closing.empty()) return;
  const auto entries = history_.read();
  for (const auto& step : states_of(entries)) {
    if (!step.is_closing_success()) continue;
    close(*step.start, {step_end::skipped});
    if (step.start->spec.is_function()) ask_for_attempt(step.start->step);
  }
}

bool run_steps::cancel_successes() {
  if (history_.closing.empty()) return false;
  const auto entries = history_.read();
  const auto steps = states_of(entries);
  for (const auto& step : steps) {
    if (step.is_closing_success()) cancel_earlier_attempts(*step.start);
  }
  return std::ranges::all_of(steps,
                             [](const auto& one) { return one.is_closing() == one.is_closing_success(); });
}

void run_steps::forget_closing() {
  for (auto one = history_.closing.first_after(0); one; one = history_.closing.first_after(one->step))
    turn_.cancel_reminder(reminder_of(one->step));
  history_.closing.clear();
}

}  // namespace posthorn::workflows
