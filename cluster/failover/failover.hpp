// The path between clients and replicated mailboxes, on which a leader change is only a pause (ADR 18).
//
//   client -> proxy port -> group_proxy -> link, or none -> leader_sessions -> leader-side port, and back
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "broker/interfaces/other_nodes.hpp"

#include <functional>
#include <memory>
#include <vector>

namespace posthorn {

struct node_context;

namespace cluster {

class group_leaderships;
class journal_groups;
class links;
class shared_schema;

class failover {
public:
  // Registers listeners with the links, the schema, the groups and the leaderships, so construct it before
  // they start serving. The node does not need to have its number yet.
  failover(node_context& node, links& network, shared_schema& schema, journal_groups& groups,
           group_leaderships& leads);
  ~failover();
  failover(const failover&) = delete;
  failover& operator=(const failover&) = delete;

  // Forwards the messages that were posted to the proxy ports of replicated mailboxes. Thread-safe.
  void forward(std::vector<proxied_message> messages);
  // Call it when the node is about to stop. `done` is called when the last publishes and acks of its clients
  // are committed, or after one second.
  void finish(std::function<void()> done);
  // Releases the handles of all clients. Call it after the cluster thread has stopped; it runs on the
  // caller's thread.
  void detach();

private:
  class sides;
  std::unique_ptr<sides> sides_;
};

}  // namespace cluster
}  // namespace posthorn
