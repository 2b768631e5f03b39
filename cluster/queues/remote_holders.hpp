// The consumers that this node's clients have on queues of other nodes, and the number of unacked messages of
// each.
//
// A channel may have one prefetch limit for all of its consumers [amqp 44]. Every other node enforces a copy
// of it, but knows only its own deliveries. So each delivery is also counted against the real limit here, and
// waits if queues of other nodes have used that limit up.
//
// Threads   the cluster's.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "cluster/queues/traffic.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <unordered_map>
#include <unordered_set>
#include <vector>

namespace posthorn::cluster {

class remote_holders {
public:
  struct holder {
    connection_actor client;
    std::shared_ptr<queue_port> queue;
    bool consumes = false, acknowledges = true;
    std::uint64_t held = 0;
    std::shared_ptr<channel_limit> limit{};
    std::vector<delivery> waiting{};  // wait for capacity in the limit; never more than the limit
  };

  // Returns the holder with that id, and creates it if necessary.
  holder& enter(consumer_id id, const connection_actor& client, const std::shared_ptr<queue_port>& queue);
  // Returns null if there is no such holder, or if its queue's node went down.
  [[nodiscard]] holder* find(consumer_id id);
  void forget(consumer_id id);
  void forget_if_idle(consumer_id id);
  void forget_client(const connection_actor& client);
  // Notifies the clients of all holders on that node's queues, and forgets the holders.
  void lose_node(node_number node);

  // Keeps in `deliveries` only those that the client may receive now.
  void let_through(std::vector<delivery>& deliveries);
  // Call it when a limit has capacity again: forwards the waiting deliveries from this queue.
  void look_again(const queue_port& queue, const std::shared_ptr<delivery_lease>& permit = nullptr);
  // Removes the deliveries that wait for this holder, and returns their sequences.
  [[nodiscard]] std::vector<sequence_range> take_waiting(consumer_id id);

private:
  std::unordered_map<consumer_id, holder> holders_;
  std::unordered_map<caf::actor_id, std::unordered_set<consumer_id>> by_client_;
  std::multimap<mailbox_id, consumer_id> waiting_;  // the holders for which deliveries wait
};

}  // namespace posthorn::cluster
