// The queue side of the path from clients on other nodes. Each such client is represented by a
// *remote client* here, which the queues treat as a local connection: they send to it, watch it, and requeue its
// unacked messages when it ends. It ends with its client, or with the session of the client's node.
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

  // `knows_all` is true if this node has all the cluster metadata that the sender had. A queue that is
  // missing here was then deleted.
  void on(node_number from, queue_call& call, bool knows_all);
  void on(node_number from, const client_gone& gone);
  void on(node_number from, const limit_answered& answered);
  void on_down(node_number node);

private:
  struct remote_client {
    connection_actor handle;
    // A separate id, so that no queue confuses this remote client with the one that the same client had in an
    // earlier session.
    connection_id id{};
    connection_id client{};  // the connection id contained in its publisher ids
  };
  struct node_clients {
    std::unordered_map<client_key, remote_client> clients;
    limit_copies limits;
    // The node has had consumers on these queues.
    std::unordered_map<mailbox_id, std::weak_ptr<queue_port>> consumed;
    std::size_t consumed_swept_at = 0;
  };

  remote_client& remote_client_for(node_number from, client_key key);
  void note_consumers(node_number from, const queue_call& call, const std::shared_ptr<queue_port>& queue);
  void pass_on(node_number to, connection_id heard_by, client_news& news);

  traffic_transport& way_;
  std::map<node_number, node_clients> nodes_;
  remote_client nobody_;
};

}  // namespace posthorn::cluster
