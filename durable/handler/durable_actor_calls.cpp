// The part of a durable actor that ends and cancels the calls of an activity.
#include "broker/node_context.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/turn_span.hpp"
#include "mailbox/message/with_header.hpp"

#include <algorithm>
#include <exception>

namespace posthorn {

namespace {

// A dead letter that waits for its queue counts, too: after a crash, it is delivered again.
bool has_other_calls(const occasion& when) {
  expects(when.box != nullptr, "the messages of an activity are in its mailbox");
  return when.box->whole_count() > 1;
}

}  // namespace

bool actor_handler::prepare(const delivery& message) {
  if (*calls_->is_woken) *calls_->is_woken = false;
  if (auto* const call = calls_->find(message.at)) return advance_call(*call);
  const auto& envelope = *message.message;
  const auto type = text_property(envelope.properties(), property::type).value_or("");
  if (type == requests::cancel_type) {
    if (calls_->cancel(envelope)) port_.post(arrived{});
    return true;
  }
  return has_lease() && advance_call(calls_->add(message.at, make_call(message)));
}

message_handler::answer actor_handler::take_call(const delivery& message, outgoing& sent,
                                                 const occasion& when) {
  const auto call = calls_->take(message.at);
  request asked{call ? call->request : message, sent, when};
  asked.call = call.get();
  const auto order = order_text::in(*message.message);
  was_asked_ = was_asked_ || !order;
  auto out = order ? take_order(*order, message, sent, when) : run_call(asked);
  entries_.discard_turn();
  if (out.what == verdict::failed) plan_retry(asked, out);
  if (!order) after_call(asked, out);
  // An offer delays the next write of the actor's state.
  out.may_offer = call && out.what == verdict::done && out.changed && !to_be_written_ &&
                  asked.correlation.starts_with(requests::step_prefix);
  return out;
}

message_handler::answer actor_handler::run_call(request& asked) {
  using stage = running_call::stage;
  if (asked.call == nullptr) return take_numbered(asked);
  auto& is = asked.call->is;
  if (is == stage::waiting && is_abandoned(asked)) is = stage::dropped;
  switch (is) {
    case stage::waiting: return wait_for_permit(asked);
    case stage::invalid: return of(verdict::rejected, asked.call->options.problem());
    case stage::exhausted: return {.what = verdict::rejected, .why = {}, .is_last_attempt = true};
    case stage::dropped: return without_effect();
    default: return take_numbered(asked);
  }
}

void actor_handler::plan_retry(const request& asked, answer& out) const {
  const auto options = asked.call != nullptr ? asked.call->options : call_options{};
  out.is_last_attempt =
      asked.message.attempts >= retries_of(options) || (asked.call != nullptr && asked.call->is_poison);
  // The mailbox knows neither a call's own delays, nor its failures before its last offer.
  if (options.retry_min == 0 && options.retry_max == 0 &&
      (asked.call == nullptr || asked.call->ticket.empty()))
    return;
  const auto& usual = kind_->supervision.back_off;
  out.retry_delay = options.retry_delay(asked.message.attempts, usual.minimum.count(), usual.maximum.count());
}

bool actor_handler::find_dying_call(dead_letter& dead) const {
  const auto& call = calls_->dying =
      call_in({.at = dead.at, .message = dead.message, .attempts = dead.failures});
  if (!call) return false;
  dead.message = call->request.message;
  dead.failures = call->request.attempts;
  return true;
}

void actor_handler::erase_dead_call(outgoing& sent) {
  const auto call = std::exchange(calls_->dying, std::nullopt);
  if (call && calls_->stored.erase(call->ticket, call->idempotency_key)) entries_.commit_turn(sent.writes);
}

// A node that was paused or cut off may not know that another leader has cancelled its calls.
bool actor_handler::has_lease() {
  auto& writes = port_.origin->journal;
  if (writes.has_lease()) return true;
  if (calls_->awaits_lease->exchange(true)) return false;
  writes.when_leading([queue = port_.weak_from_this(), awaits = calls_->awaits_lease] {
    *awaits = false;
    if (const auto alive = queue.lock()) alive->post(arrived{});
  });
  return false;
}

bool actor_handler::is_abandoned(const request& asked) const {
  return (asked.options.deadline != 0 && asked.options.deadline <= node_.clock.date_of(asked.when.now)) ||
         calls_->is_cancelled(*asked.message.message);
}

void actor_handler::end_call(running_call* call, raw_turn& turn, turn_span& span) {
  if (call == nullptr || call->is != running_call::stage::started)
    throw turn_error{"the call was not started, because it had crashed a node before"};
  span.began_earlier(call->took);
  if (call->failure) std::rethrow_exception(std::exchange(call->failure, nullptr));
  call->reply(turn);
}

// While an attempt may still be running, a reminder brings the cancellation back.
void actor_handler::cancel_call(const request& asked, raw_turn& turn) {
  const auto& order = asked.message.message;
  if (has_other_calls(asked.when) && turn.supports_maps() && node_.faults.in_workflows != "cancel_forgotten")
    calls_->record_cancellation(asked.message, *asked.when.box);
  leave_limits(*order, turn);
  const auto& times = asked.options;
  if (times.cancelled_at == 0) return;

  // The previous leader may still run a call that it started. The tolerance is for the clocks of two nodes.
  constexpr std::int64_t clock_tolerance = 1000, check_delay_min = 10, check_delay_max = 5000;
  const auto limit = kind_->activity.time_limit.count();
  const bool is_inherited =
      calls_->runs_outside_turns() && times.started_at <= epochs_->taken_over_at + clock_tolerance;
  auto delay = is_inherited ? epochs_->taken_over_at + limit - turn.now() : 0;
  // A worker outlives its node.
  if (calls_->remote() != nullptr && times.started_at <= epochs_->restarted_at)
    delay = std::max(delay, epochs_->restarted_at + remote_calls::lost_attempt_time - turn.now());
  if (delay <= 0 && calls_->is_running(*order))
    delay = std::clamp((turn.now() - times.cancelled_at) / 4, check_delay_min, check_delay_max);
  if (delay <= 0) return turn.reply_status(turn.caller(), requests::withdrawn_type, raw_turn::reply_way::now);

  const auto deadline = announce_time_limit(turn, times);
  if (turn.now() + check_delay_min >= deadline) return;
  asked.sent.writes.timers.push_back(
      {{state_.path, "cancel " + name_of_call(*order),
        asked.when.now + std::min(delay, (deadline - turn.now()) / 2), 0,
        with_header(order, requests::deadline_header, field_value::of_long(deadline))}});
}

void actor_handler::after_call(const request& asked, answer& out) {
  auto* const call = asked.call;
  if (call != nullptr && call->has_ended) out.prepared_for = call->took;
  if (call != nullptr && (out.what != verdict::done || call->is == running_call::stage::waiting))
    return calls_->keep_progress(call->shared_from_this());
  if (out.what == verdict::failed) return;
  if (asked.type == requests::cancel_type) calls_->on_cancel_taken(*asked.message.message);
  if (out.what != verdict::done) return;
  bool has_erased = call != nullptr && calls_->stored.erase(call->ticket, call->idempotency_key);
  if (!has_other_calls(asked.when)) {
    has_erased = calls_->erase_cancellations() || has_erased;
    has_erased = calls_->stored.erase_unused_progress() || has_erased;
  }
  if (!has_erased) return;
  entries_.commit_turn(asked.sent.writes);
  out.changed = true;
}

}  // namespace posthorn
