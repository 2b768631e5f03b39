#include "gateway/mqtt/actor_calls.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "durable/actor_registry.hpp"
#include "gateway/core/requester.hpp"
#include "gateway/mqtt/client_context.hpp"
#include "gateway/mqtt/hub.hpp"
#include "gateway/mqtt/state_turn.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::mqtt {

actor_calls::actor_calls(hub& shared, std::shared_ptr<gateway::reply_addresses> addresses,
                         gateway::io_worker& worker)
    : hub_{shared}, addresses_{std::move(addresses)}, mailbox_{worker.mailbox}, timer_{worker.io} {}

void actor_calls::open_address() {
  requester_callbacks callbacks;
  callbacks.on_settled = [this, thread = mailbox_](const settled& message) {
    thread->post([this, message] { on_settled(message); });
    return false;
  };
  callbacks.on_deliver = [this, thread = mailbox_](deliver& some) {
    for (const auto& one : some.deliveries)
      thread->post([this, message = one.message] { on_response(message); });
  };
  id_ = node_context::next_id<connection_id>(hub_.node.last_connection);
  address_ = addresses_->add(make_requester(hub_.node, std::move(callbacks)),
                             node_context::next_id<consumer_id>(hub_.node.last_consumer));
  hub_.kind.add_soon();
}

void actor_calls::stop() {
  timer_.reset();
  calls_.clear();
  if (!address_) return;
  addresses_->remove(*address_);
  caf::anon_send_exit(std::exchange(address_, nullptr)->at, caf::exit_reason::user_shutdown);
}

void actor_calls::call(std::string_view actor, const state_request& request, std::weak_ptr<void> owner,
                       handler then) {
  if (!address_) open_address();
  wait_terms terms{.delay_min = 250,
                   .delay_max = 8000,
                   .calls_per_millisecond = 1,
                   .is_confirm_reported = true,
                   .repeats_if_rejected = true};
  // A repeated request is answered at once, even if the first response still waits for its will.
  if (std::any_of(request.operations.begin(), request.operations.end(), [](const operation& step) {
        return step.what <= operation::verb::clean_start || step.what == operation::verb::disconnect;
      }))
    terms.delay_after_confirm_min = std::chrono::milliseconds{peer_wait_max}.count();
  const auto number = ++last_call_;
  auto message = request_envelope(hub_.node, actor, request, {address_->address, std::to_string(number)});
  send(number,
       calls_.start(number, {std::move(message), std::move(owner), std::move(then)}, terms, hub_.node.now()));
  arm_timer();
}

void actor_calls::send(std::uint64_t number, const open_call& one) {
  const auto port = hub_.kind.is_added() ? hub_.node.actors->find(one.message->routing_key()) : nullptr;
  if (!port) return calls_.postpone(number, hub_.node.now() + 1);
  calls_.on_sent(number, ++last_publish_);
  port->post(publish_batch{address_->at, id_, {{one.message, {id_.value << 16U}, last_publish_}}});
}

void actor_calls::on_settled(const settled& message) {
  const auto now = hub_.node.now();
  for (const auto& range : message.settlements) {
    for (auto number = range.first; number <= range.last; ++number)
      (void)calls_.on_settled(number, range.rejected, now);
  }
}

void actor_calls::on_response(const envelope_ptr& message) {
  address_->grant(message->footprint());
  if (text_property(message->properties(), property::type) != response_type) return;
  const auto correlation = correlation_id_of(message->properties()).value_or("");
  if (is_internal_actor(correlation)) return hub_.clients.notify(std::string{correlation});
  auto response = decode_record<state_response>(message->body());
  const auto step = calls_.on_reply(call_id_in(correlation), message, hub_.node.now());
  if (const auto alive = step ? step.call->owner.lock() : nullptr) step.call->then(response);
}

void actor_calls::arm_timer() {
  if (calls_.size() == 0 || std::exchange(is_armed_, true)) return;
  timer_->expires_after(std::chrono::milliseconds{50});
  timer_->async_wait([this](const auto& cancelled) {
    if (cancelled) return;
    is_armed_ = false;
    calls_.drop_if([](const open_call& one) { return one.owner.expired(); });
    arm_timer();
    const auto now = hub_.node.now();
    while (const auto step = calls_.next(now)) send(step.id, *step.call);
  });
}

}  // namespace posthorn::mqtt
