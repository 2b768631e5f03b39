// Locates durable actors in a cluster, and provides proxies for them. The first node to add a kind becomes
// its owner (*home*), and the cluster metadata gives the kind shards, or one Raft group that starts there. A client's
// mailbox stays on the client's node.
//
// Owns      the outboxes for the clients of other nodes, and for their kinds that have no group yet.
// Threads   any.
#pragma once

#include "access/access_registry.hpp"
#include "base/string_map.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/queue_port.hpp"

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class supervisor;

class actor_owners {
public:
  // The outboxes are supervised by `tree`. Those in `recovered` start at once.
  actor_owners(node_context& node, supervisor& tree,
               const std::map<mailbox_id, recovered_mailbox>& recovered);

  // Makes this node the owner of those kinds that have none, in one step. Blocks until the cluster has decided.
  result<void> claim(const std::map<std::string, shard_rule>& kinds);
  result<void> claim(const std::string& kind) {
    return claim(std::map<std::string, shard_rule>{{kind, shard_rule{}}});
  }
  // Stores the shard rules that the program has for kinds without shards. Returns false while some are missing.
  [[nodiscard]] bool store_wished_rules();
  // Returns the owner node of an actor ("kind/id") or of a client's mailbox; nullopt if it has no owner, its
  // kind is deleted, or the name is of neither form.
  [[nodiscard]] std::optional<node_number> home_of(std::string_view name) const;
  [[nodiscard]] std::shared_ptr<queue_port> proxy_for(std::string_view name, node_number home,
                                                      group_id group);

private:
  [[nodiscard]] std::shared_ptr<queue_port> new_proxy(std::string_view name, node_number home,
                                                      group_id group);

  node_context& node_;
  supervisor& tree_;
  std::mutex mutex_;  // guards what follows
  std::map<std::string, shard_rule> wished_;
  std::map<mailbox_id, std::shared_ptr<queue_port>> outboxes_;
  string_map<std::shared_ptr<queue_port>> proxies_;  // those that were used recently
};

// A standalone node stores the rules for the time when it founds a cluster. This does not wait for the disk.
void store_shard_rules(node_context& node, std::map<std::string, shard_rule> kinds);

}  // namespace posthorn
