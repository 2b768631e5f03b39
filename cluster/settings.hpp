// How a node takes part in a cluster: docs/operating/cluster.md.
#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

namespace posthorn {

// Where a node looks for the others if it has no list of them: docs/operating/discovery.md.
struct discovery_settings {
  std::string source{};  // "dns:NAME", "srv:NAME", "etcd:URL/PREFIX" or "kubernetes:SERVICE"; empty: nowhere
  unsigned expected_nodes = 3;  // founding a cluster needs more than half of this number
  // A member that is down and missing from the source for this long is removed from the cluster. 0 disables
  // this.
  std::chrono::milliseconds forget_after{0};
  std::filesystem::path ca{};             // the CA that verifies etcd or the Kubernetes API
  std::filesystem::path certificate{};    // the client certificate presented to them
  std::filesystem::path key{};            // the certificate's private key
  std::uint16_t amqp_port = 5672;         // is written into the node's key in etcd
  std::filesystem::path password_file{};  // has the password of the user that `source` names for etcd
};

// How a node finds the other nodes of its cluster, and proves to them that it belongs there.
struct cluster_settings {
  std::string listen{};     // "host:port" for other nodes
  std::string advertise{};  // where they reach it; empty: at `listen`, with the machine's name for "*"
  // The addresses of the nodes that form the cluster at their first start. If empty, the node founds a
  // cluster by itself.
  std::vector<std::string> nodes{};
  std::filesystem::path secret_file{};         // the same on all nodes; or use the three files below
  std::filesystem::path certificate{};         // this node's own, in PEM
  std::filesystem::path key{};                 // the certificate's private key
  std::filesystem::path ca{};                  // has signed the certificates of all nodes
  std::chrono::milliseconds down_after{5000};  // a node that is silent for this long counts as down
  bool keeps_queues = true;                    // false: queues that its clients declare live on other nodes
  unsigned groups_per_node = 2;  // journal groups shared by its new queues with the same replica count
  bool is_standby = false;       // a new node joins as a standby; for a member, its cluster's log decides
  std::string zone{};            // the replicas of a group are spread over the zones of the nodes
  bool spreads = true;           // if false, leaders and replicas are rebalanced only on request
  // Rebalancing begins when the members have not changed for this long.
  std::chrono::milliseconds spread_after{30'000};
  // With this many more connections than another node, this node redirects new clients there. 0 disables
  // this.
  std::uint64_t busy_above = 0;
  discovery_settings discovery{};  // used to form the cluster if `nodes` is empty
  unsigned link_threads =
      0;               // threads for large transfers between nodes; 0 chooses by the number of CPU cores
  bool relays = true;  // if false, the node neither uses a third node to bridge a cut link, nor acts as one

  // While the secret is being replaced, the file with the one that other nodes may still use.
  std::filesystem::path previous_secret_file{};
  // A node's certificate must contain one of these host names, IP addresses or patterns "*.DOMAIN". If empty, they are
  // the hosts of `nodes`.
  std::vector<std::string> certificate_names{};
};

namespace cluster {

// The status that a member reports about itself. It is valid until the member restarts.
struct node_standing {
  bool is_drained = false;
  std::string zone{};

  friend bool operator==(const node_standing&, const node_standing&) = default;
};

// The result of the last poll of the discovery source.
struct discovery_figures {
  bool answers = false;
  std::uint64_t listed_count = 0;  // nodes in the last response
};

// The log level.
enum class severity : std::uint8_t { debug, info, warning, error };
// Logs one line; any thread.
using logger = std::function<void(severity, const std::string&)>;

}  // namespace cluster
}  // namespace posthorn
