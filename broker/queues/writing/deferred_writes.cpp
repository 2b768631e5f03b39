#include "broker/queues/writing/deferred_writes.hpp"

#include "broker/queues/queue_port.hpp"

#include <algorithm>

namespace posthorn {

void deferred_writes::add(queue_port& queue, std::int64_t due) {
  {
    const std::lock_guard guard{mutex_};
    entries_.push_back({due, queue.weak_from_this()});
    if (entries_.size() > 1) return;
  }
  caf::delayed_anon_send(queue.origin->node.committer->in.worker(), interval, tick{tick_number});
}

bool deferred_writes::wake_due(std::int64_t now) {
  std::unique_lock held{mutex_};
  const auto first =
      std::partition(entries_.begin(), entries_.end(), [now](const entry& one) { return one.due > now; });
  const std::vector<entry> due{std::make_move_iterator(first), std::make_move_iterator(entries_.end())};
  entries_.erase(first, entries_.end());
  const bool has_more = !entries_.empty();
  held.unlock();
  for (const auto& one : due) {
    const auto queue = one.queue.lock();
    // With `write_due` cleared, a queue that goes on deferring adds itself again.
    if (auto expected = one.due; !queue || !queue->write_due.compare_exchange_strong(expected, 0)) continue;
    queue->origin->node.counters.ack_waits_expired->inc();
    queue->post(arrived{});
  }
  return has_more;
}

}  // namespace posthorn
