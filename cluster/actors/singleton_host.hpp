// Runs the cluster singletons on this node. Each has a Raft group without content, and runs on that group's
// leader while the leader has its lease and some supervisor wants it. singleton_orders.hpp is the other end.
//
// Threads   the cluster's.
#pragma once

#include "access/shard_rule.hpp"
#include "cluster/actors/hosted_children.hpp"
#include "cluster/groups/journal_groups.hpp"

#include <map>
#include <set>
#include <string>

namespace posthorn::cluster {

[[nodiscard]] inline std::string kind_of_singleton(const std::string& name) {
  return std::string{singleton_prefix} + name;
}

class singleton_host {
public:
  // The session is null for an order of this node.
  using order = std::pair<actor_session*, std::uint64_t>;
  struct listener {
    std::function<void(std::uint64_t id, const caf::actor&, std::uint64_t fence)> on_runs;  // for own orders
    std::function<void(std::uint64_t id, const caf::error&)> on_ended;                      // the same
    std::function<void(const std::string& kind)>
        on_candidate;  // this node can run a singleton that is wanted
  };
  singleton_host(std::shared_ptr<actor_network> network, journal_groups& groups, hosted_children& guests,
                 listener told)
      : network_{std::move(network)}, groups_{groups}, guests_{guests}, told_{std::move(told)} {}

  void on_want(order from, const std::string& name);
  void on_drop(order from);
  void on_down(const actor_session& with);
  void on_lead_begun(group_id group, std::uint64_t epoch) { epochs_[group] = epoch; }
  void on_lease(group_id group);
  void on_lead_ended(group_id group);
  // Starts and stops the actors as leases, orders and offers require.
  void look();
  // The node is stopping. /guests stops the actors that still run.
  void close() { all_.clear(); }

private:
  struct entry {
    std::set<order> orders{};
    bool is_announced = false, is_armed = false;
    std::uint64_t run = 0;  // identifies the current start; 0 while it should not run here
    std::uint64_t fence = 0;
    caf::actor running{};
  };

  void look_at(const std::string& name, entry& one);
  void start(const std::string& name, entry& one, std::uint64_t fence);
  void on_started(const std::string& name, std::uint64_t run, const caf::actor& running,
                  const std::string& why_not);
  void on_ended(const std::string& name, std::uint64_t run, const caf::error& reason);
  void tell_running(const entry& one, order to) const;

  const std::shared_ptr<actor_network> network_;
  journal_groups& groups_;
  hosted_children& guests_;
  const listener told_;
  std::map<std::string, entry> all_;
  std::map<group_id, std::uint64_t> epochs_;
};

}  // namespace posthorn::cluster
