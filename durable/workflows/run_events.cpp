// The part of a run's turn that decides which event the code gets next.
//
// Among the open steps, a message counts from when it was stored, and a deadline from when it was due. The mailbox has
// the messages in that order, but not the reminders: a step that starts again sets its reminder anew, behind the backlog.
// So each turn first passes the deadlines that were due before its message, and a reminder only makes a turn happen.
#include <algorithm>
#include <set>
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/workflows/run_turn.hpp"

namespace posthorn::workflows {

run_turn::waiting_event run_turn::next_event(const run_code& code) {
  auto message = next_message(code);
  // The message of an attempt may be older than the kept ones.
  horizon_ = std::max(horizon_, message.time);
  auto deadline = next_deadline(code);
  const bool is_message_first = message.step != 0 && (deadline.step == 0 || message.time <= deadline.time);
  return is_message_first ? std::move(message) : std::move(deadline);
}

run_turn::waiting_event run_turn::next_message(const run_code& code) {
  waiting_event out;
  if (run_.signal_count + run_.update_count == 0) return out;
  // If several steps wait for the same type, the oldest gets the message.
  std::set<std::pair<step_kind, std::uint64_t>> seen;
  code.each_open([&](std::uint32_t step, const step_spec& spec) {
    if (!reads_inbox(spec.kind) || !seen.emplace(spec.kind, spec.result_type).second) return;
    if (out.step != 0 && has_defect("signals_by_step")) return;
    auto first = history_.inbox_of(spec.kind).first_of(spec.result_type);
    if (first.content && (out.step == 0 || first.precedes(out.message)))
      out = {step, first.stored_at, std::move(first)};
  });
  return out;
}

run_turn::waiting_event run_turn::next_deadline(const run_code& code) {
  // This saves a run with thousands of open steps from visiting them in each turn.
  if (horizon_ <= first_deadline_ && due_step_ == 0) return {};
  waiting_event out{.time = INT64_MAX};
  code.each_open([&](std::uint32_t step, const step_spec& spec) {
    auto time = has_defect("deadlines_by_reminder") ? INT64_MAX : clock_.deadline_of(spec);
    if (step == due_step_) time = std::min(time, horizon_ - 1);
    if (time < out.time) out = {step, time};
  });
  first_deadline_ = out.time;
  return out.time < horizon_ ? out : waiting_event{};
}

bool run_turn::try_deliver(run_code& code, waiting_event event) {
  const auto& spec = *code.find_open(event.step);
  const auto since = event.time > 0 ? clock_.date_of(event.time) : run_.last_since;
  if (!event.message.content) return try_deliver(code, event.step, outcome_at_deadline(spec), since);
  history_.inbox_of(spec.kind).take(event.message);
  history_.keep_caller(event.step, event.message.caller);
  return try_deliver(code, event.step, {step_end::done, std::move(event.message.content)}, since);
}

// `since` is 0 if the event counts from now.
bool run_turn::try_deliver(run_code& code, std::uint32_t step, step_outcome how, std::int64_t since) {
  history_entry end{history_entry::event::ended, step, event_time(), {}, std::move(how)};
  end.resumes_losers = true;
  end.since = since == 0 ? end.at : std::min(std::max(since, run_.last_since), end.at);
  return code.try_deliver(std::move(end));
}

void run_turn::on_due(run_code& code, std::uint32_t step) {
  // Code that has ended gets no more events. But its sends may wait behind this step.
  if (code.has_ended() || code.continuation()) {
    if (try_deliver(code, step, outcome_at_deadline(*code.find_open(step)), 0)) advance(code);
    return;
  }
  if (horizon_ == 0) horizon_ = clock_.now() + 1;
  due_step_ = step;
  advance(code);
  due_step_ = 0;
  // Earlier events have used up this turn.
  if (!is_waiting() && run_.state == run_state::running && code.find_open(step) != nullptr)
    turn_.post_step(turn_.correlation_id().value_or(""));
}

step_outcome run_turn::outcome_at_deadline(const step_spec& spec) {
  if (spec.kind == step_kind::sleep) return {};
  const auto* const missing = spec.kind == step_kind::signal   ? "no signal "
                              : spec.kind == step_kind::update ? "no update "
                              : spec.is_function()             ? "no result from the step "
                                                               : "no reply from ";
  return {step_end::timed_out, nullptr,
          missing + in_quotes(spec.name) + " within " + std::to_string(spec.limit.count()) + " ms"};
}

}  // namespace posthorn::workflows
