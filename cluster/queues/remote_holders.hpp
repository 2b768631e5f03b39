// The consumers that this node's clients have on queues of other nodes, and how many messages each holds.
//
// A channel may have one limit for all of its consumers [amqp 44]. Each other node keeps to a copy of it, but knows only its own
// deliveries. So a delivery takes room in the limit itself here, and waits if queues of other nodes have used that up.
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
    std::vector<delivery> waiting{};  // for room in the limit; no more than the limit itself
  };

  // The holder of that id, new or known.
  holder& enter(consumer_id id, const connection_actor& client, const std::shared_ptr<queue_port>& queue);
  // Null: there is none, or its queue's node was down.
  [[nodiscard]] holder* find(consumer_id id);
  void forget(consumer_id id);
  void forget_if_idle(consumer_id id);
  void forget_client(const connection_actor& client);
  // Tells the clients of all holders on that node's queues, and forgets the holders.
  void lose_node(node_number node);

  // Leaves those deliveries that the client may have now.
  void let_through(std::vector<delivery>& deliveries);
  // A limit has room: sends on what waits from this queue.
  void look_again(const queue_port& queue, const std::shared_ptr<delivery_lease>& permit = nullptr);
  // Takes out what waits for this holder.
  [[nodiscard]] std::vector<sequence_range> take_waiting(consumer_id id);

private:
  std::unordered_map<consumer_id, holder> holders_;
  std::unordered_map<caf::actor_id, std::unordered_set<consumer_id>> by_client_;
  std::multimap<mailbox_id, consumer_id> waiting_;  // the holders for which deliveries wait
};

}  // namespace posthorn::cluster
