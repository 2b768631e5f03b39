#include "durable/workflows/run_attempts.hpp"

#include "durable/calls/call_replies.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/workflow.capnp.h"
#include "durable/workflows/step_heartbeats.hpp"
#include "durable/workflows/step_outputs.hpp"
#include "persist/tables/actor_records.hpp"

namespace posthorn::workflows {

namespace {

using calls::decision;

constexpr auto awaited_limits = run_steps::awaited_limits;

step_outcome outcome_of_call(const function_call& call, const decision& last) {
  if (last.what == decision::type::succeed) return {step_end::done, call.result()};
  const bool is_refusal = last.what == decision::type::reject;
  return {step_end::failed, nullptr, last.reason, is_refusal,
          is_refusal && call.attempts.state.so_far().may_have_effect};
}

// The turn of a function's attempt has the correlation id by which its limit knows it.
std::string_view ticket_of(const raw_turn& turn) { return turn.correlation_id().value_or(""); }

void wait_at_limit(raw_turn& turn, const step_spec& spec) {
  const auto& limit = spec.options.limit_or(spec.name);
  const auto flat = flat_record<stored_workflow::Value>(
      limit.size(), [&limit](auto out) { out.setBody(data_reader(std::as_bytes(std::span{limit}))); });
  turn.map_put(awaited_limits, ticket_of(turn), {type_text(capnp::typeId<stored_workflow::Value>()), flat});
  permits::wait(turn, limit, spec.options.limit_key, ticket_of(turn));
}

void leave_awaited_limit(raw_turn& turn) {
  const auto ticket = ticket_of(turn);
  if (const auto offer = permits::offer_in(turn.message())) return permits::leave(turn, offer->limit, ticket);
  const auto found = turn.map_get(awaited_limits, ticket);
  if (!found) return;
  auto reader = record_reader(*found);
  const auto limit = reader.getRoot<stored_workflow::Value>().getBody().asChars();
  permits::leave(turn, {limit.begin(), limit.size()}, ticket);
  turn.map_erase(awaited_limits, ticket);
}

}  // namespace

void run_attempts::on_attempt(const step_id& of) {
  if (functions() == nullptr) use_local_functions();
  const auto id = of.of_reply;
  const auto step = of.step;
  if (ticket_of(turn_).size() > actor_entry::key_size_max) return;
  if (permits::offer_in(turn_.message())) turn_.map_erase(awaited_limits, ticket_of(turn_));
  // A replay in this turn may continue the run as new.
  const auto is_current = [&] { return of.nonce == run_.nonce; };
  // The host has to learn of a message from before a restart, even if this turn waits for the code.
  auto& call = call_of(id, step);
  if (call.heartbeat && is_current() && call.heartbeat != heartbeat_of(turn_, id)) {
    store_heartbeat(turn_, id, *call.heartbeat);
    // A turn that is parked stores nothing, so another message waits for the attempt.
    if (call.attempts.state.is_running() || call.attempts.is_due()) return steps_.ask_for_attempt(step);
  }
  if (const auto undo = is_current() ? run_undos{*this}.find_undo(step) : std::nullopt) {
    auto outcome = next_attempt(step, undo->spec, nullptr);
    return outcome ? ending_.end_early_undo(*undo, std::move(*outcome)) : void();
  }
  if (is_current() && run_.state == run_state::running && !history_.closing.find(step)) {
    if (must_queue_result(call)) return steps_.ask_for_attempt(step);
    bool was_open = false;
    driver_.with_execution_for_outcome([&, entry_count = run_.entry_count](run_code& code) {
      const auto* const spec = driver_.find_running(code, step);
      was_open = spec != nullptr && spec->is_function();
      if (!was_open) return;
      // An earlier event or changed code has added to the history, and a turn that is parked would lose that.
      if (run_.entry_count != entry_count) return steps_.ask_for_attempt(step);
      // No attempt starts after a cancellation was confirmed.
      if (run_.is_cancellation_deferred() && call.attempts.is_due()) return steps_.ask_for_attempt(step);
      auto outcome = next_attempt(step, *spec, &code);
      if (outcome) driver_.deliver(code, step, std::move(*outcome), 0);
    });
    // Otherwise, an earlier event or the replay may have ended the step in this turn.
    if (was_open || is_waiting() || history_.closing.find(step) || !stop_reason(turn_).empty()) return;
  }
  if (const auto closing = is_current() ? history_.closing.find(step) : std::nullopt)
    return closing->spec.kind == step_kind::function ? close_function(*closing) : void();
  if (is_current() && run_.state == run_state::compensating && step != 0 && step == run_.step_count) {
    if (const auto last = history_.last_step_if_open(); last && last->is_function()) {
      auto outcome = next_attempt(step, *last, nullptr);
      return outcome ? ending_.end_compensation(std::move(*outcome)) : void();
    }
  }
  leave_awaited_limit(turn_);
  functions()->mark_forgotten(id);
}

function_call& run_attempts::call_of(std::string_view id, std::uint32_t step) {
  return functions()->call_of(id, step, turn_.context().message, *turn_.context().entries);
}

void run_attempts::await_attempts(function_call& call) {
  functions()->park(call, turn_.context().message.at);
  turn_.set_wait(turn_wait::parked);
}

// The message of an attempt is older than its result, which must not overtake the messages that came meanwhile.
bool run_attempts::must_queue_result(function_call& call) const {
  if (call.attempts.pending().what < decision::type::succeed) return false;
  const bool is_ahead = functions()->is_result_ahead(call, turn_.context().when.box);
  call.is_result_in_order = true;
  return is_ahead;
}

std::optional<step_outcome> run_attempts::next_attempt(std::uint32_t step, const step_spec& spec,
                                                       const run_code* code) {
  using type = decision::type;
  const auto id = steps_.correlation_of(step);
  auto& call = call_of(id, step);
  if (!call.stop_reason.empty()) stop_without_code(call.stop_reason);
  auto& attempts = call.attempts;
  if (attempts.is_due()) {
    call.set_rules(spec);
    if (const auto offer = permits::offer_in(turn_.message())) attempts.claim(*offer, functions()->waker());
  }
  calls::limit_use limit{spec.options, spec.name, turn_.context().kind.name};
  const auto& next = attempts.decide(limit);
  const auto& so_far = attempts.state.so_far();
  if (!next.reason.empty())
    turn_.note_failed_attempt(id, so_far.failed + so_far.lost + (next.what == type::reject ? 1 : 0),
                              next.reason);
  if (next.what == type::start) functions()->start_attempt(call, id, spec, std::move(limit), code);
  if (next.what == type::wait || next.what == type::start) {
    await_attempts(call);
    return std::nullopt;
  }
  const bool is_last = next.what >= type::succeed;
  if (next.what != type::succeed) {
    outputs::settle_step(turn_, {step, run_.continuations}, /*keeps_values=*/false);
  } else if (call.writer && call.writer->output->is_used()) {
    store_step_output(turn_, history_, id, call.writer->output->rest());
  }
  const bool has_open_ends = next.what != type::succeed
                                 ? attempts.state.has_open_ends()
                                 : so_far.overdue != 0 || so_far.stop_by > turn_.context().when.now;
  if (is_last && (!has_open_ends || spec.kind == step_kind::compensate)) {
    steps_.mark_settled(step);
    functions()->mark_forgotten(id);
  } else {
    // The run may sleep now, and must not forget its attempts.
    if (so_far.may_have_effect) history_.set_attempts(step, so_far);
    functions()->mark_applied(call);
  }
  if (is_last) return outcome_of_call(call, next);
  if (next.what == type::ask_for_permit) {
    wait_at_limit(turn_, spec);
  } else {
    steps_.ask_for_attempt(step, std::chrono::milliseconds{next.until - turn_.context().when.now});
  }
  return std::nullopt;
}

void run_attempts::close_function(const history_entry& closing) {
  using type = decision::type;
  const auto id = steps_.correlation_of(closing.step);
  auto& call = call_of(id, closing.step);
  const auto& so_far = call.attempts.state.so_far();
  const auto next = has_defect("cancel_forgotten") ? decision{type::close} : call.attempts.cancel();
  if (next.what == type::wait && next.until == 0) return await_attempts(call);
  leave_awaited_limit(turn_);
  if (next.what == type::wait) {
    const std::chrono::milliseconds left{next.until - turn_.context().when.now};
    history_.set_attempts(closing.step, so_far);
    steps_.wait_for_closing(closing.step, turn_.now() + (left + calls::closing_time_limit).count());
    return steps_.ask_for_attempt(closing.step, left);
  }
  functions()->mark_forgotten(id);
  if (next.what == type::close_unknown)
    return ending_.close_step(closing, {step_end::unknown, nullptr, std::string{unconfirmed_reason}});
  if (const auto& last = call.attempts.pending(); last.what >= type::retry)
    return ending_.close_step(closing, outcome_of_call(call, last));
  const bool never_started = !so_far.may_have_effect;
  ending_.close_step(
      closing, {step_end::withdrawn, nullptr, never_started ? "it had not started" : "", never_started});
}

}  // namespace posthorn::workflows
