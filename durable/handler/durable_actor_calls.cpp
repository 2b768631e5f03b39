// The part of a durable actor that starts, ends and cancels the calls of an activity.
#include "broker/node_context.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/kinds/crash_log.hpp"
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
  if (const auto* const call = calls_->find(message.at)) return call->has_ended;
  const auto& envelope = *message.message;
  const auto type = text_property(envelope.properties(), property::type).value_or("");
  if (type == requests::cancel_type) {
    if (calls_->cancel(envelope)) port_.post(arrived{});
    return true;
  }
  if (!has_lease()) return false;
  if (!calls_->has_threads()) return true;
  const auto options = requests::options::of(envelope.properties());
  auto name = name_of_type(type);
  // The turn rejects, drops or keeps such a message, and needs no call for that.
  if (kind_->find_handler(type) == nullptr || calls_->is_cancelled(envelope) ||
      (!options.key.empty() && options.key.size() <= requests::key_size_max && replies_.find(options.key)) ||
      crashes_->find_poison(
          {nullptr, port_.described, name, envelope, message.at, crashes_->find_key(node_.store.keys())},
          message.attempts))
    return true;
  expects(epochs_ != nullptr, "an activity has idempotency keys");
  auto call = std::make_shared<running_call>();
  call->queue = port_.weak_from_this();
  call->request = message;
  call->type = std::move(name);
  call->idempotency_key = epochs_->key_of(state_.path, state_.mailbox, message);
  call->format = body_format_of(envelope);
  call->deadline = options.deadline;
  calls_->start(std::move(call));
  has_given_key_ = true;
  return false;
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

void actor_handler::end_call(sequence at, raw_turn& turn, turn_span& span) {
  auto* const call = calls_->find(at);
  if (call == nullptr) throw turn_error{"the call was not started, because it had crashed a node before"};
  span.began_earlier(call->took);
  if (call->failure) std::rethrow_exception(std::exchange(call->failure, nullptr));
  call->reply(turn);
}

// While an attempt may still be running, a reminder brings the cancellation back.
void actor_handler::cancel_call(const request& asked, raw_turn& turn) {
  const auto& order = asked.message.message;
  if (has_other_calls(asked.when) && turn.supports_maps() && node_.faults.in_workflows != "cancel_forgotten")
    calls_->record_cancellation(asked.message, *asked.when.box);
  const auto& times = asked.options;
  if (times.cancelled_at == 0) return;

  // The previous leader may still run a call that it started. The tolerance is for the clocks of two nodes.
  constexpr std::int64_t clock_tolerance = 1000, check_delay_min = 10, check_delay_max = 5000;
  const auto limit = kind_->activity.time_limit.count();
  const bool is_inherited =
      calls_->has_threads() && times.started_at <= epochs_->taken_over_at + clock_tolerance;
  auto delay = is_inherited ? epochs_->taken_over_at + limit - turn.now() : 0;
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
  out.prepared_for = calls_->erase(asked.message.at);
  if (out.what == verdict::failed) return;
  if (asked.type == requests::cancel_type) calls_->on_cancel_taken(*asked.message.message);
  if (out.what != verdict::done || has_other_calls(asked.when) || !calls_->erase_cancellations()) return;
  entries_.commit_turn(asked.sent.writes);
  out.changed = true;
}

}  // namespace posthorn
