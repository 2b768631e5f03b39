#include "gateway/mqtt/actor_calls.hpp"

#include "base/backoff.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "durable/actor_registry.hpp"
#include "gateway/core/requester.hpp"
#include "gateway/mqtt/client_context.hpp"
#include "gateway/mqtt/hub.hpp"
#include "gateway/mqtt/state_turn.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <charconv>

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
      thread->post([this, message = one.message] { on_response(*message); });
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
  auto& one = calls_[++last_call_];
  one = {request_envelope(hub_.node, actor, request, {address_->address, std::to_string(last_call_)}),
         std::move(owner), std::move(then)};
  one.may_publish_will =
      std::any_of(request.operations.begin(), request.operations.end(), [](const operation& step) {
        return step.what <= operation::verb::clean_start || step.what == operation::verb::disconnect;
      });
  send(last_call_, one);
  arm_timer();
}

void actor_calls::send(std::uint64_t number, open_call& one) {
  const auto port = hub_.kind.is_added() ? hub_.node.actors->find(one.message->routing_key()) : nullptr;
  if (!port) return;
  one.retry_at = INT64_MAX;
  unsettled_.emplace(++last_publish_, number);
  port->post(publish_batch{address_->at, id_, {{one.message, {id_.value << 16U}, last_publish_}}});
}

void actor_calls::on_settled(const settled& message) {
  constexpr std::int64_t retry_delay_max = 8000;
  for (const auto& range : message.settlements) {
    for (auto at = unsettled_.lower_bound(range.first); at != unsettled_.end() && at->first <= range.last;
         at = unsettled_.erase(at)) {
      const auto found = calls_.find(at->second);
      if (found == calls_.end()) continue;
      auto& one = found->second;
      // A repeated request is answered at once, even if the first response still waits for its will.
      if (one.may_publish_will && !range.rejected)
        one.retry_delay = std::max(one.retry_delay, std::chrono::milliseconds{peer_wait_max}.count());
      // With many open calls, a late response is more likely than a lost one.
      one.retry_at = hub_.node.now() + one.retry_delay + std::ssize(calls_);
      one.retry_delay = backoff_delay(one.retry_delay, 1, retry_delay_max);
    }
  }
}

void actor_calls::on_response(const envelope& message) {
  address_->grant(message.footprint());
  if (text_property(message.properties(), property::type) != response_type) return;
  const auto correlation = correlation_id_of(message.properties()).value_or("");
  if (is_internal_actor(correlation)) return hub_.clients.notify(std::string{correlation});
  std::uint64_t number = 0;
  std::from_chars(correlation.data(), correlation.data() + correlation.size(), number);
  auto response = decode_record<state_response>(message.body());
  const auto found = calls_.extract(number);
  if (const auto alive = found ? found.mapped().owner.lock() : nullptr) found.mapped().then(response);
}

void actor_calls::arm_timer() {
  if (calls_.empty() || std::exchange(is_armed_, true)) return;
  timer_->expires_after(std::chrono::milliseconds{50});
  timer_->async_wait([this](const auto& cancelled) {
    if (cancelled) return;
    is_armed_ = false;
    std::erase_if(calls_, [](const auto& one) { return one.second.owner.expired(); });
    arm_timer();
    const auto now = hub_.node.now();
    for (auto& [number, one] : calls_) {
      if (one.retry_at <= now) send(number, one);
    }
  });
}

}  // namespace posthorn::mqtt
