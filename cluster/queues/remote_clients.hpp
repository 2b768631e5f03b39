// The queues' side of the way from clients of other nodes. Each such client has a *stand-in* here, which the queues take for a
// connection of this node: they send to it, watch it, and take back what it holds when it ends. It ends with its client, or with
// the session of its client's node.
//
// Threads   the cluster's.
#pragma once

#include "cluster/queues/call_translation.hpp"
#include "cluster/queues/traffic_transport.hpp"

#include <map>
#include <memory>
#include <unordered_map>

namespace posthorn::cluster {

class remote_clients {
public:
  explicit remote_clients(traffic_transport& way) : way_{way} {}

  // `knows_all` says that this node knows all of the schema that the sender did: a queue that is not here was deleted.
  void on(node_number from, queue_call& call, bool knows_all);
  void on(node_number from, const client_gone& gone);
  void on(node_number from, const limit_answered& answered);
  void on_down(node_number node);

private:
  struct stand_in {
    connection_actor handle;
    // It has an id of its own, so that no queue takes it for the one that the same client had in an earlier session.
    connection_id id{};
    connection_id client{};  // as the ids of its publishers have it
  };
  struct node_clients {
    std::unordered_map<client_key, stand_in> clients;
    limit_copies limits;
    // The node has had consumers on these queues.
    std::unordered_map<mailbox_id, std::weak_ptr<queue_port>> consumed;
    std::size_t consumed_swept_at = 0;
  };

  stand_in& stand_in_for(node_number from, client_key key);
  void note_consumers(node_number from, const queue_call& call, const std::shared_ptr<queue_port>& queue);
  void pass_on(node_number to, connection_id heard_by, client_news& news);

  traffic_transport& way_;
  std::map<node_number, node_clients> nodes_;
  stand_in nobody_;
};

}  // namespace posthorn::cluster
