// The part of a run's turn that resets the run to one of its steps.
#include <algorithm>
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/workflows/reset_plan.hpp"
#include "durable/workflows/run_turn.hpp"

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

void run_turn::on_reset(std::uint32_t step, const std::string& token) {
  if (refuse_if_missing()) return;
  if (!token.empty() && token == run_.reset_token)
    return reply_json(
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
  reply_json(json_text(shown));
  if (token.empty()) return;
  run_.reset_step = plan.step;
  run_.reset_token = token;
  begin_reset(entries);
}

std::string run_turn::why_no_reset(const std::vector<history_entry>& entries, std::uint32_t step) const {
  if (entries.empty() || !entries.front().spec.input) return "the run has not started, and cannot be reset";
  if (run_.has_failed_compensation)
    return "the run cannot be reset: first retry or skip its failed compensation";
  if (const auto why = undo_in_doubt(); !why.empty()) return "the run cannot be reset yet: " + why;
  if (run_.state == run_state::compensating || run_.is_cleaning_up() || run_.is_cancellation_deferred())
    return "the run cannot be reset while it is compensating or cleaning up";
  if (const auto last = std::max(run_.step_count, 1U); step == 0 || step > last)
    return "the step of a reset must be from 1 to " + std::to_string(last);
  if (step != 1 && is_undone(entries))
    return "the run has undone its steps, so it can be reset only to step 1";
  return {};
}

// A cancellation during the wait for the closing steps still finds the whole history, and the clean-up code.
void run_turn::begin_reset(const std::vector<history_entry>& entries) {
  leave_code();
  turn_.count(run_event::reset);
  turn_.cancel_reminder(run_reminder);
  ++run_.resets;
  run_.state = run_state::compensating;
  run_.restart = run_restart::reset;
  run_.is_cancelled = false;
  run_.result = nullptr;
  run_.ended_at = 0;
  steps_.withdraw_all(entries, /*keeps_cleanup=*/true);
  compensate_next();
  history_.save();
}

void run_turn::cut_history(const std::vector<history_entry>& entries) {
  auto plan = plan_reset(entries, run_.reset_step);
  if (has_defect("reset_drops_signals")) plan.redelivered.clear();
  for (auto step = plan.redelivered.rbegin(); step != plan.redelivered.rend(); ++step)
    history_.inbox_of(step->start->spec.kind)
        .push_front(*step->end->outcome.result, history_.take_caller(step->start->step));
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

}  // namespace posthorn::workflows
