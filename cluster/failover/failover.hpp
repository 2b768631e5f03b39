// The way between clients and replicated mailboxes, on which a change of the leader is only a pause (ADR 18).
//
//   client -> proxy port -> group_proxy -> link, or none -> leader_sessions -> led port, and back the same way
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "broker/other_nodes.hpp"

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
  // It listens to all four, so it is made before they serve. The node need not have its number yet.
  failover(node_context& node, links& network, shared_schema& schema, journal_groups& groups,
           group_leaderships& leads);
  ~failover();
  failover(const failover&) = delete;
  failover& operator=(const failover&) = delete;

  // Takes what was posted to the proxy ports of replicated mailboxes. Any thread may call this.
  void forward(std::vector<proxied_message> messages);
  // The node is about to stop. `done` is called when the last publishes and answers of its clients are committed, or after a second.
  void finish(std::function<void()> done);
  // The cluster's thread has stopped: the handles of all clients are let go. This runs on the caller's thread.
  void detach();

private:
  class sides;
  std::unique_ptr<sides> sides_;
};

}  // namespace cluster
}  // namespace posthorn
