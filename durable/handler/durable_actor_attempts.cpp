// The part of a durable actor that decides whether an attempt of an activity's call starts, and stores its heartbeats.
#include "base/json_text.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/controls/limits/permits.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/turns/key_epochs.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <exception>

namespace posthorn {

namespace {

std::uint16_t sum_of_failures(std::uint16_t earlier, std::uint16_t later) {
  return static_cast<std::uint16_t>(std::min(earlier + later, UINT16_MAX));
}

}  // namespace

std::optional<limited_call> actor_handler::call_in(const delivery& message) const {
  if (!permits::offer_in(*message.message)) {
    return limited_call{{},
                        message,
                        epochs_ != nullptr ? epochs_->key_of(state_.path, state_.mailbox, message)
                                           : idempotency_key_of(state_.path, state_.mailbox, message.at)};
  }
  auto found = calls_->stored.find(correlation_id_of(message.message->properties()).value_or(""));
  if (found) found->request.attempts = sum_of_failures(found->request.attempts, message.attempts);
  return found;
}

std::shared_ptr<running_call> actor_handler::make_call(const delivery& message) {
  auto call = std::make_shared<running_call>();
  auto found = call_in(message);
  // The turn of its cancellation is about to erase the call.
  if (found && !found->ticket.empty() && calls_->is_cancelled(*found->request.message)) found.reset();
  if (!found) call->is = running_call::stage::dropped;
  static_cast<limited_call&>(*call) = found ? std::move(*found) : limited_call{{}, message};
  const auto& envelope = *call->request.message;
  call->queue = port_.weak_from_this();
  call->activity = kind_->name;
  call->type = name_of_type(text_property(envelope.properties(), property::type).value_or(""));
  call->format = body_format_of(envelope);
  call->options = call_options::of(envelope.properties());
  if (const auto trace = trace_of(call->request)) call->traceparent = trace->traceparent();
  has_given_key_ = true;
  // An offer serves one attempt.
  const auto offer = found && message.attempts == 0 ? permits::offer_in(*message.message) : std::nullopt;
  if (offer && offer->number != 0 && offer->limit == call->options.limit_or(kind_->name))
    call->permit = permits::claim(node_, *offer, [queue = call->queue] { wake_queue(queue); });
  return call;
}

bool actor_handler::advance_call(running_call& call) {
  using stage = running_call::stage;
  using permit_state = permits::permit::state;
  const auto permit = call.permit ? call.permit->status() : permit_state::denied;
  if (call.is == stage::undecided) {
    if (is_kind_removed_ && !calls_->is_cancelled(*call.request.message)) return false;
    if (permit == permit_state::claiming || !has_lease()) return false;
    call.is = first_stage(call, permit == permit_state::held);
    if (call.is == stage::started) calls_->start(call, kinds_version_);
  }
  if (call.is != stage::started || !calls_->runs_outside_turns() || call.has_ended) return true;
  if (permit == permit_state::lost && calls_->abandon(call)) call.is = stage::waiting;
  return call.has_ended;
}

running_call::stage actor_handler::first_stage(running_call& call, bool has_permit) {
  using stage = running_call::stage;
  const auto& message = call.request;
  const auto& envelope = *message.message;
  const auto given = requests::options::of(envelope.properties());
  call.deadline = given.deadline;
  if (!call.options.problem().empty()) return stage::invalid;
  if (message.attempts > retries_of(call.options)) return stage::exhausted;
  if (kind_->find_handler(text_property(envelope.properties(), property::type).value_or("")) == nullptr ||
      calls_->is_cancelled(envelope) ||
      (!given.key.empty() && given.key.size() <= requests::key_size_max && replies_.find(given.key)) ||
      (calls_->runs_outside_turns() &&
       crashes_->find_poison({nullptr, port_.described, call.type, envelope, message.at,
                              crashes_->find_key(node_.store.keys())},
                             message.attempts)))
    return stage::skipped;
  return has_permit || !permits::is_limited(node_, call.options.limit_or(kind_->name)) ? stage::started
                                                                                       : stage::waiting;
}

std::uint32_t actor_handler::retries_of(const call_options& options) const {
  return options.attempts != 0 ? options.attempts - 1 : port_.rules()->delivery_limit.value_or(UINT32_MAX);
}

message_handler::answer actor_handler::wait_for_permit(request& asked) {
  limited_call call = *asked.call;
  if (call.ticket.empty())
    call.ticket = name_of_call(*call.request.message) + '.' + std::to_string(random_id(node_));
  return with_own_turn(asked, [&, &options = asked.call->options](raw_turn& turn) {
    calls_->stored.put(call);
    permits::wait(turn, options.limit_or(kind_->name), options.limit_key, call.ticket);
  });
}

void actor_handler::leave_limits(const envelope& cancellation, raw_turn& turn) {
  while (const auto call = calls_->stored.find_named(name_of_call(cancellation))) {
    permits::leave(turn, call_options::of(call->request.message->properties()).limit_or(kind_->name),
                   call->ticket);
    calls_->stored.erase(call->ticket, call->idempotency_key);
  }
}

std::optional<message_handler::answer> actor_handler::take_due_work(outgoing& sent, const occasion& when) {
  const auto call = calls_->next_unsaved(when.now);
  if (!call) return std::nullopt;
  const auto last = call->take_progress(when.now);
  entries_.discard_turn();
  request asked{call->request, sent, when};
  auto out = with_own_turn(asked, [&](raw_turn& turn) {
    if (!node_.members_support_controls()) throw turn_error{node_context::needs_upgrade("a heartbeat").text};
    call_heartbeat{last.at, call->request.attempts + 1U,
                   last.text.empty() || kind_->reads_only_json()
                       ? last.text
                       : json_text(boost::json::value(json_of_text(last.text)))}
        .send_to(turn.caller(), turn);
    calls_->stored.set_progress(call->idempotency_key, last.text);
    count_heartbeat(node_, kind_->name);
  });
  if (out.what == verdict::done) return out;
  entries_.discard_turn();
  cancel_reservations(sent);
  if (!std::exchange(calls_->has_warned, true))
    node_.log(node_context::severity::warning,
              port_.described + " cannot store the progress of a call: " + out.why);
  return without_effect();
}

message_handler::answer actor_handler::with_own_turn(request& asked,
                                                     const std::function<void(raw_turn&)>& work) {
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return of(verdict::failed, "the node is stopping");
  const auto where = vhost->snapshot();
  node_turn turn{parts_for(*where, asked.message, asked.sent, asked.when)};
  try {
    work(turn);
  } catch (const permanent_failure& e) {
    return of(verdict::rejected, e.what());
  } catch (const std::exception& e) {
    return of(verdict::failed, e.what());
  }
  auto out = commit(asked, turn, /*has_changed_directly=*/false);
  if (out.what != verdict::done) return out;
  for (const auto event : turn.run_events()) figures_.on_run(event);
  return out;
}

}  // namespace posthorn
