// Consumers that use message credit: their grants, and the reports of their queues. See consumer_credit.hpp.
#include "gateway/core/session_activity.hpp"

#include <utility>

namespace posthorn::gateway {

namespace {

bool takes_deliveries(const channel_holder& holder) noexcept {
  return holder.consuming && !holder.cancels && !holder.is_revoked;
}

// Finds nothing if the consumer is ending, or uses no message credit.
found_holder find_credit_consumer(const queue_traffic& traffic, consumer_id id) {
  const auto holder = find_holder(traffic, id);
  return holder && holder->flow && takes_deliveries(*holder) ? holder : found_holder{};
}

}  // namespace

void broker_session::grant(consumer_id consumer, std::uint32_t count, bool drains, bool wants_report) {
  const auto holder = find_credit_consumer(traffic(), consumer);
  if (!holder) return;
  holder->flow->credit.set(count, drains, wants_report);
  schedule_grant(*holder);
}

void broker_session::pause_deliveries(session_channel& c, bool is_paused) { traffic().pause(c, is_paused); }

// An earlier grant could have overtaken the consume request, which a proxy may send again.
void broker_session::on_consumer_started(consumer_id consumer) {
  const auto holder = find_credit_consumer(traffic(), consumer);
  if (!holder) return;
  holder->flow->is_started = true;
  schedule_grant(*holder);
}

void broker_session::schedule_grant(const channel_holder& holder) {
  if (!std::exchange(holder.flow->is_scheduled, true)) active_->scheduled_grants.push_back(holder.id);
}

// Returns true if it may have called the protocol.
bool broker_session::finish_credit() {
  auto& a = *active_;
  const bool is_grantable = std::exchange(a.awaits_grantable, false) && grantable(1) != 0;
  if (is_grantable && !connection_.is_closing()) connection_.state_machine().on_grantable();
  const bool has_grants = !a.scheduled_grants.empty();
  while (!a.scheduled_grants.empty()) {
    for (const auto id : std::exchange(a.scheduled_grants, {})) send_grant(id);
  }
  return is_grantable || has_grants;
}

void broker_session::send_grant(consumer_id consumer) {
  auto holder = find_credit_consumer(traffic(), consumer);
  if (!holder) return;
  const auto flow = holder->flow;
  flow->is_sending_waiting = true;
  for (; !flow->waiting.empty() && flow->credit.allows_delivery(); flow->waiting.pop_front())
    send_deliveries({flow->waiting.front()});
  flow->is_sending_waiting = flow->is_scheduled = false;
  holder = find_credit_consumer(traffic(), consumer);  // The protocol may have cancelled it.
  if (!holder || !flow->is_started) return;
  const auto current = flow->credit.current_grant(consumer);
  if (!holder->takes_replies()) return traffic().grant(holder->queue, current);
  if (current.report.number != 0) on_credit_report({consumer, current.report.number});
}

// Returns false if the delivery has to wait, or was requeued.
bool broker_session::spend_credit(session_channel& c, std::uint32_t index, const delivery& what) {
  auto& holder = c.holders[index];
  auto& flow = *holder.flow;
  if (takes_deliveries(holder) && flow.credit.allows_delivery() &&
      (flow.waiting.empty() || flow.is_sending_waiting)) [[likely]] {
    flow.credit.on_delivered();
    if (flow.is_acked_by_session) {
      ++holder.held_count;
      active_->traffic.answer(c, {.holder = index, .at = what.at}, outcome::acknowledged);
    }
    return true;
  }
  if (flow.gets_copies && takes_deliveries(holder)) {
    flow.waiting.push_back(what);
  } else if (!flow.gets_copies || holder.tells_offsets) {
    return_unsent(what);
  }
  return false;
}

void broker_session::return_unsent(const delivery& what) {
  const auto holder = find_credit_consumer(traffic(), what.to);
  if (holder && holder->flow->credit.on_requeued()) schedule_grant(*holder);
  traffic().return_unsent(what);
}

void broker_session::on_credit_report(const credit_report& report) {
  using kind = consumer_credit::report_kind;
  const auto holder = find_credit_consumer(traffic(), report.to);
  if (!holder || connection_.is_closing()) return;
  auto& flow = *holder->flow;
  auto& client = connection_.state_machine();
  if (report.number == 0) {
    if (std::exchange(flow.is_active, report.is_active) != report.is_active)
      client.on_consumer_active(*holder.channel, *holder, report.is_active);
    return;
  }
  const auto meaning = flow.credit.on_report(report.number);
  if (meaning == kind::recalled) return schedule_grant(*holder);
  if (meaning != kind::outdated)
    client.on_credit_report(*holder.channel, *holder, report.available + flow.waiting.size(),
                            meaning == kind::drained);
}

}  // namespace posthorn::gateway
