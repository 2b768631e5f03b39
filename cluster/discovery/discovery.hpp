// Polls the source named by cluster.discovery for the other nodes, for as long as the node runs. With
// cluster.forget_after, it also removes members that are permanently gone (docs/operating/discovery.md). A
// dedicated thread queries the source, and the cluster thread handles the results.
//
// Threads   the one that starts and stops the broker; `figures` any.
#pragma once

#include "cluster/consensus/schema_group.hpp"

namespace posthorn::cluster {

class journal_groups;

// Validates the settings without contacting the source.
[[nodiscard]] result<void> check_discovery(const discovery_settings& settings);

// Other pods cannot resolve a pod's name, so a node that uses discovery in a pod advertises its IP address.
[[nodiscard]] cluster_settings with_address_of_pod(cluster_settings settings);

class discovery {
public:
  struct parts {
    links& network;
    schema_group& group;
    journal_groups& groups;
    node_identity self;
    discovery_settings settings;
    logger log;
    // Called on the cluster thread with the addresses that the source currently lists.
    std::function<void(std::vector<std::string>)> on_found;
    // Returns true until a majority reports the member as down.
    std::function<bool(node_number)> is_present;
  };

  // The returned object must outlive the cluster thread.
  [[nodiscard]] static result<std::unique_ptr<discovery>> start(parts with);
  discovery() = default;
  virtual ~discovery() = default;
  discovery(const discovery&) = delete;
  discovery& operator=(const discovery&) = delete;

  // Removes the node's key from etcd, and returns within half a second.
  virtual void stop() = 0;
  [[nodiscard]] virtual discovery_figures figures() const noexcept = 0;
};

}  // namespace posthorn::cluster
