// The part of a run's turn that drives the attempts of a function: a step or a compensation that a worker runs.
//
// The run sends itself a message for each attempt, which arrives when the step is durable. That message is parked while
// the attempt runs, and its turn then takes the result. After a crash it is still there, and starts the next attempt.
// Under a limit, its turn only asks for a permit, and the offer takes its place.
#include "base/backoff.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/workflow.capnp.h"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/step_heartbeats.hpp"
#include "durable/workflows/step_states.hpp"
#include "persist/tables/actor_records.hpp"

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

constexpr auto awaited_limits = run_steps::awaited_limits;

std::string ticket_of(const std::string& id) { return id + std::string{run_steps::attempt_suffix}; }

void wait_at_limit(raw_turn& turn, const std::string& id, const step_spec& spec) {
  const auto& limit = spec.options.limit_or(spec.name);
  const auto flat = flat_record<stored_workflow::Value>(
      limit.size(), [&limit](auto out) { out.setBody(data_reader(std::as_bytes(std::span{limit}))); });
  turn.map_put(awaited_limits, ticket_of(id), {type_text(capnp::typeId<stored_workflow::Value>()), flat});
  permits::wait(turn, limit, spec.options.limit_key, ticket_of(id));
}

void leave_awaited_limit(raw_turn& turn, const std::string& id) {
  const auto ticket = ticket_of(id);
  if (const auto offer = permits::offer_in(turn.message())) return permits::leave(turn, offer->limit, ticket);
  const auto found = turn.map_get(awaited_limits, ticket);
  if (!found) return;
  auto reader = record_reader(*found);
  const auto limit = reader.getRoot<stored_workflow::Value>().getBody().asChars();
  permits::leave(turn, {limit.begin(), limit.size()}, ticket);
  turn.map_erase(awaited_limits, ticket);
}

}  // namespace

void run_turn::on_attempt(std::uint32_t step, const std::string& id) {
  if (ticket_of(id).size() > actor_entry::key_size_max) return;
  if (permits::offer_in(turn_.message())) turn_.map_erase(awaited_limits, ticket_of(id));
  // A replay in this turn may continue the run as new.
  const auto is_current = [this, nonce = run_.nonce, was_current = id == steps_.correlation_of(step)] {
    return was_current && run_.nonce == nonce;
  };
  // The host has to learn of a message from before a restart, even if this turn waits for the code.
  const auto status = host_->attempts_of(id, /*had_overdue=*/false);
  if (status.heartbeat && is_current() && status.heartbeat != heartbeat_of(turn_, id)) {
    store_heartbeat(turn_, id, *status.heartbeat);
    // A turn that is parked stores nothing, so another message waits for the attempt.
    if (status.is_running) return steps_.ask_for_attempt(step);
  }
  if (is_current() && run_.state == run_state::running && !history_.closing.find(step)) {
    bool was_open = false;
    with_execution([&, entry_count = run_.entry_count](run_code& code) {
      const auto* const spec = code.find_open(step);
      was_open = spec != nullptr && spec->is_function();
      if (!was_open) return;
      // Changed code has gone beyond the history, and a turn that is parked would lose that.
      if (run_.entry_count != entry_count) return steps_.ask_for_attempt(step);
      auto outcome = next_attempt(step, *spec, &code);
      if (outcome && code.try_deliver(step, std::move(*outcome), event_time(), /*resumes_losers=*/true))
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
  leave_awaited_limit(turn_, id);
  host_->forget_attempts(id);
}

std::optional<step_outcome> run_turn::next_attempt(std::uint32_t step, const step_spec& spec,
                                                   const run_code* code) {
  using type = attempt_result::type;
  const auto id = steps_.correlation_of(step);
  auto status = host_->attempts_of(id, /*had_overdue=*/false);
  // Earlier attempts do not matter after a success.
  const bool is_done = status.result && status.result->what == type::done;
  auto so_far = is_done ? attempt_record{} : history_.attempts_of(step).value_or(attempt_record{});
  if (so_far.has_overdue) status = host_->attempts_of(id, /*had_overdue=*/true);
  const auto wait = [&] {
    host_->await_attempts(id);
    return std::nullopt;
  };
  if (!status.result && !status.is_running) {
    using permit_state = permits::permit::state;
    const auto permit = host_->claim_permit(id);
    if (permit == permit_state::claiming) return wait();
    if (permit != permit_state::held &&
        permits::is_limited(turn_.context().node, spec.options.limit_or(spec.name))) {
      // The run may sleep now, and must not forget an attempt from before a restart.
      add_status(so_far, status);
      if (status.may_have_started) history_.set_attempts(step, so_far);
      wait_at_limit(turn_, id, spec);
      return std::nullopt;
    }
    host_->start_attempt(id, spec, so_far.failed + so_far.lost, code);
  }
  if (!status.result) return wait();
  const auto& last = status.result.value();
  if (last.what == type::stopped) stop_without_code(last.reason);
  add_status(so_far, status);
  if (last.what == type::failed || (last.what == type::lost && ++so_far.lost % losses_per_failure == 0))
    ++so_far.failed;
  if (!is_done)
    turn_.note_failed_attempt(id, so_far.failed + so_far.lost + (last.what == type::rejected ? 1 : 0),
                              last.reason);

  const bool is_last = last.what <= type::rejected || so_far.failed >= spec.policy.attempts;
  const bool may_be_running = so_far.has_overdue || so_far.unsure_until > turn_.context().node.now();
  if (is_last && (is_done || !may_be_running || spec.kind == step_kind::compensate)) {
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
    if (status.is_running || status.has_overdue) return host_->await_attempts(id);
    leave_awaited_limit(turn_, id);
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
