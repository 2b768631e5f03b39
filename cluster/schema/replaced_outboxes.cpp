#include "cluster/schema/replaced_outboxes.hpp"

#include "broker/queues/replication/succession.hpp"

#include <map>
#include <mutex>
#include <utility>

namespace posthorn::cluster {

namespace {

// Returns the mailbox in `where` that the change removes, or null.
queue_ptr mailbox_removed_by(const topology_change& change, const topology& where) {
  if (const auto* removed = std::get_if<queue_removed>(&change)) {
    const auto* queue = where.find_queue(removed->queue->name);
    return queue != nullptr && (*queue)->id == removed->queue->id ? *queue : nullptr;
  }
  const auto* gone = std::get_if<exchange_removed>(&change);
  const auto* exchange = gone != nullptr ? where.find_exchange(gone->exchange.name) : nullptr;
  return exchange != nullptr && exchange->definition.id == gone->exchange.id ? exchange->own_mailbox
                                                                             : nullptr;
}

// The port is closed to senders. An arriving message wakes the actor before its reservation ends.
bool was_never_used(queue_port& proxy) {
  const std::lock_guard guard{proxy.reserved_mutex};
  return proxy.reserved_count == 0 && !proxy.is_wanted && proxy.content == queue_port::content_state::known;
}

}  // namespace

replaced_outboxes::replaced_outboxes(const schema& truth, const topology& where,
                                     const std::vector<follow_topology::decided>& changes) {
  std::optional<std::map<mailbox_id, mailbox_id>> successors;
  for (const auto& [change, is_told] : changes) {
    const auto mailbox = truth.image().former_ids.empty() ? nullptr : mailbox_removed_by(change, where);
    if (!mailbox || !mailbox->port || mailbox->of_actor) continue;
    auto* port = &port_of(*mailbox);
    if (port->is_replicated()) port = port->predecessor.get();
    if (port == nullptr || !port->is_proxy()) continue;
    if (!successors) successors = truth.successors();
    if (successors->contains(port->id)) start_move(*port);
  }
}

void replaced_outboxes::start_move(queue_port& proxy) {
  proxy.is_replaced = true;
  proxy.close_to_others();
  if (was_never_used(proxy)) return;
  urge_retirement(proxy, queue_port::retirement::due);
  moving_.push_back(proxy.shared_from_this());
}

bool replaced_outboxes::is_over() {
  std::erase_if(moving_, [](const auto& port) { return port->retires == queue_port::retirement::over; });
  return moving_.empty();
}

bool replaced_outboxes::has_just_stalled(std::chrono::milliseconds now) {
  constexpr std::chrono::seconds stall_time{5};
  std::uint64_t count = 0;
  for (const auto& port : moving_) count += port->outbox.count;
  if (std::exchange(waiting_count_, count) != count || !progress_at_) progress_at_ = now;
  return now - *progress_at_ >= stall_time && !std::exchange(has_stalled_, true);
}

}  // namespace posthorn::cluster
