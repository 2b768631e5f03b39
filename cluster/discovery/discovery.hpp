// Finds the other nodes where cluster.discovery says, for as long as the node runs, and forgets members that are gone for good
// if cluster.forget_after says so: docs/discovery.md. A thread of its own asks the source; the cluster's hears the answers.
//
// Threads   the one that starts and stops the broker; `figures` any.
#pragma once

#include "cluster/consensus/schema_group.hpp"

namespace posthorn::cluster {

class journal_groups;

// Says what is wrong with these settings, without asking the source.
[[nodiscard]] result<void> check_discovery(const discovery_settings& settings);

// The name of a pod means nothing to other pods, so there a node that discovers them advertises its address.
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
    // The source lists these addresses by now. It is called on the cluster's thread.
    std::function<void(std::vector<std::string>)> on_found;
  };

  // It has to outlive the cluster's thread.
  [[nodiscard]] static result<std::unique_ptr<discovery>> start(parts with);
  discovery() = default;
  virtual ~discovery() = default;
  discovery(const discovery&) = delete;
  discovery& operator=(const discovery&) = delete;

  // Takes the node's key out of etcd, and returns within half a second.
  virtual void stop() = 0;
  [[nodiscard]] virtual discovery_figures figures() const noexcept = 0;
};

}  // namespace posthorn::cluster
