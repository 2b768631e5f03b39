// A client's message refers to things that are local to its node: its connection, its channel's prefetch
// limit, a time. For a mailbox on another node, these are translated to a *remote client*, a
// copy of the limit and a date.
//
// Threads   the cluster's.
#pragma once

#include "cluster/queues/traffic_transport.hpp"

#include <functional>
#include <memory>
#include <unordered_map>

namespace posthorn::cluster {

// Forgets the weak pointers that have expired whenever the map has doubled.
template <class Map>
void sweep_expired(Map& all, std::size_t& swept_at) {
  if (all.size() <= 2 * swept_at) return;
  std::erase_if(all, [](const auto& one) { return one.second.expired(); });
  swept_at = all.size();
}

// Looks up the copies of another node's channel limits. The queues own the copies.
class limit_copies {
public:
  // Returns null if the call names no limit.
  [[nodiscard]] std::shared_ptr<channel_limit> of(const queue_call& call);
  void on(const limit_answered& answered);

private:
  std::unordered_map<limit_key, std::weak_ptr<channel_limit>> all_;
  std::size_t swept_at_ = 0;
};

// With `no`, queues are not notified when the remote client ends, so it need not remember every queue that it has
// used.
enum class watched : bool { no, yes };
// Creates a remote client, which queues treat as a local connection. `hear` runs on the thread of the sending
// queue.
[[nodiscard]] connection_actor make_remote_client(caf::actor_system& system, watched by_queues,
                                                  std::function<void(news_message)> hear);
void end_remote_client(const connection_actor& handle);

[[nodiscard]] queue_call call_to(queue_port& proxy, call_message what, client_key client = {});
// Rewrites the call's message as if the remote client `from` had sent it.
void receive_call(queue_call& call, const connection_actor& from, connection_id by, limit_copies& limits,
                  const node_clock& clock);

// Expiry times of deliveries travel in cluster time: the sender adds its `cluster_ahead`, and the receiver subtracts
// its own.
void shift_expiries(news_message& news, std::int64_t by);

// Returns the error message that rejects a request to a single-replica queue whose owner node is down.
[[nodiscard]] std::string home_is_down(node_number home, const queue_port& proxy);

// Records the queue's last consumer, which the problem report for a queue without consumers names.
void note_departure(const queue_call& call, queue_port& queue, std::int64_t now);
[[nodiscard]] std::shared_ptr<const departed_consumer> departure_with(node_number down,
                                                                      const node_context& node);

}  // namespace posthorn::cluster
