// The part of a run's turn that drives the attempts of a function: a step or a compensation that a worker runs.
//
// The run sends itself a message for each attempt, which arrives when the step is durable. That message is parked while
// the attempt runs, and its turn then takes the result. After a crash it is still there, and starts the next attempt.
#include "base/backoff.hpp"
#include "broker/node_context.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/step_states.hpp"

#include <algorithm>

namespace posthorn::workflows {

namespace {

// This many lost attempts count as one that has failed.
constexpr std::uint32_t losses_per_failure = 20;

step_outcome outcome_of_attempt(const attempt_result& last) {
  if (last.what == attempt_result::type::done) return {step_end::done, last.result};
  return {step_end::failed, nullptr, last.reason, last.what == attempt_result::type::rejected};
}

std::chrono::milliseconds delay_after(const attempt_result& last, const attempt_record& so_far,
                                      const function_policy& policy) {
  using std::chrono::milliseconds;
  if (last.what == attempt_result::type::lost)
    return backoff_delay(milliseconds{50}, std::min(so_far.lost - 1, 20U), milliseconds{30'000});
  return backoff_delay(milliseconds{policy.retry_min}, std::min(so_far.failed - 1, 20U),
                       milliseconds{policy.retry_max});
}

void add_status(attempt_record& to, const attempt_status& status) {
  to.unsure_until = std::max(to.unsure_until, status.unsure_until);
  to.has_overdue = status.has_overdue;
}

}  // namespace

void run_turn::on_attempt(std::uint32_t step, const std::string& id) {
  const auto is_current = [&] { return id == steps_.correlation_of(step); };
  // The host has to learn of a message from before a restart, even if this turn waits for the code.
  (void)host_->attempts_of(id, /*had_overdue=*/false);
  if (is_current() && run_.state == run_state::running && !history_.closing.find(step)) {
    bool was_open = false;
    with_execution([&, entry_count = run_.entry_count](run_code& code) {
      const auto* const spec = code.find_open(step);
      was_open = spec != nullptr && spec->is_function();
      if (!was_open) return;
      // Changed code has gone beyond the history, and a turn that is parked would lose that.
      if (run_.entry_count != entry_count) return steps_.ask_for_attempt(step);
      auto outcome = next_attempt(step, *spec, &code);
      if (!outcome) return;
      code.deliver(step, std::move(*outcome), event_time(), /*resumes_losers=*/true);
      advance(code);
    });
    // Otherwise, the replay may have withdrawn the step in this turn.
    if (was_open || history_.closing.find(step) || !stop_reason(turn_).empty()) return;
  }
  if (const auto closing = is_current() ? history_.closing.find(step) : std::nullopt)
    return closing->spec.kind == step_kind::function ? close_function(*closing) : void();
  if (is_current() && run_.state == run_state::compensating && step != 0 && step == run_.step_count) {
    const auto entries = history_.read();
    if (const auto last = states_of(entries).back(); last.is_open() && last.start->spec.is_function()) {
      auto outcome = next_attempt(step, last.start->spec, nullptr);
      return outcome ? end_compensation(std::move(*outcome)) : void();
    }
  }
  host_->forget_attempts(id);
}

std::optional<step_outcome> run_turn::next_attempt(std::uint32_t step, const step_spec& spec,
                                                   const run_code* code) {
  using type = attempt_result::type;
  const auto id = steps_.correlation_of(step);
  auto so_far = history_.attempts_of(step).value_or(attempt_record{});
  const auto status = host_->attempts_of(id, so_far.has_overdue);
  if (!status.result) {
    if (!status.is_running) host_->start_attempt(id, spec, so_far.failed + so_far.lost, code);
    host_->await_attempts(id);
  }
  const auto& last = status.result.value();
  if (last.what == type::stopped) stop_without_code(last.reason);
  add_status(so_far, status);
  if (last.what == type::failed || (last.what == type::lost && ++so_far.lost % losses_per_failure == 0))
    ++so_far.failed;
  if (last.what != type::done)
    turn_.note_failed_attempt(id, so_far.failed + so_far.lost + (last.what == type::rejected ? 1 : 0),
                              last.reason);

  const bool is_last = last.what <= type::rejected || so_far.failed >= spec.policy.attempts;
  const bool may_be_running = so_far.has_overdue || so_far.unsure_until > turn_.context().node.now();
  if (is_last && (last.what == type::done || !may_be_running || spec.kind == step_kind::compensate)) {
    steps_.mark_settled(step);
    host_->forget_attempts(id);
  } else {
    history_.set_attempts(step, so_far);
    host_->drop_result(id);
  }
  if (is_last) return outcome_of_attempt(last);
  steps_.ask_for_attempt(step, delay_after(last, so_far, spec.policy));
  return std::nullopt;
}

void run_turn::close_function(const history_entry& closing) {
  using type = attempt_result::type;
  const auto id = steps_.correlation_of(closing.step);
  const auto stored = history_.attempts_of(closing.step);
  auto so_far = stored.value_or(attempt_record{});
  const auto status = host_->attempts_of(id, so_far.has_overdue);
  add_status(so_far, status);
  const auto last = status.result ? status.result->what : type::lost;
  if (last != type::done && !has_defect("cancel_forgotten")) {
    if (status.is_running) host_->abort_attempt(id);
    if (status.is_running || status.has_overdue) host_->await_attempts(id);
    if (const auto left = so_far.unsure_until - turn_.context().node.now(); left > 0) {
      history_.set_attempts(closing.step, so_far);
      return steps_.ask_for_attempt(closing.step, std::chrono::milliseconds{left});
    }
  }
  host_->forget_attempts(id);
  if (last <= type::failed) return close_step(closing, outcome_of_attempt(*status.result));
  const bool never_started = !stored && !status.may_have_started;
  close_step(closing,
             {step_end::withdrawn, nullptr, never_started ? "it had not started" : "", never_started});
}

}  // namespace posthorn::workflows
