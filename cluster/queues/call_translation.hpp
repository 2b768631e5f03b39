// A client's message names things of its own node: its connection, its channel's limit, a time. On the way to a mailbox
// elsewhere, a stand-in, a copy and a date take their places.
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

// The queues own the copies of another node's limits, and they are found here.
class limit_copies {
public:
  // Null: the call names none.
  [[nodiscard]] std::shared_ptr<channel_limit> of(const queue_call& call);
  void on(const limit_answered& answered);

private:
  std::unordered_map<limit_key, std::weak_ptr<channel_limit>> all_;
  std::size_t swept_at_ = 0;
};

// `no`: queues do not hear of its end, and so it need not remember each queue that it has ever met.
enum class watched : bool { no, yes };
// Queues take a stand-in for a connection. `hear` runs on the thread of the queue that sends.
[[nodiscard]] connection_actor make_stand_in(caf::actor_system& system, watched by_queues,
                                             std::function<void(news_message)> hear);
void end_stand_in(const connection_actor& handle);

[[nodiscard]] queue_call call_to(queue_port& proxy, call_message what, client_key client = {});
// Makes the call's message one that this stand-in has sent.
void receive_call(queue_call& call, const connection_actor& from, connection_id by, limit_copies& limits,
                  const node_clock& clock);

// Gives the text with which a request to a queue with one replica is refused.
[[nodiscard]] std::string home_is_down(node_number home, const queue_port& proxy);

// The problem of a queue that nobody takes from names its last consumer.
void note_departure(const queue_call& call, queue_port& queue, std::int64_t now);
[[nodiscard]] std::shared_ptr<const departed_consumer> departure_with(node_number down,
                                                                      const node_context& node);

}  // namespace posthorn::cluster
