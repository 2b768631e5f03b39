// How a node takes part in a cluster: docs/cluster.md.
#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

namespace posthorn {

// Where a node looks for the others if it has no list of them: docs/discovery.md.
struct discovery_settings {
  std::string source{};  // "dns:NAME", "srv:NAME", "etcd:URL/PREFIX" or "kubernetes:SERVICE"; empty: nowhere
  unsigned expected_nodes = 3;  // more than half of so many are needed to found a cluster
  // A member that is down and missing from the source for so long is forgotten. 0: none is.
  std::chrono::milliseconds forget_after{0};
  std::filesystem::path ca{};             // vouches for etcd or the API of Kubernetes
  std::filesystem::path certificate{};    // is shown to them
  std::filesystem::path key{};            // belongs to the certificate
  std::uint16_t amqp_port = 5672;         // is written into the node's key in etcd
  std::filesystem::path password_file{};  // has the password of the user that `source` names for etcd
};

// How a node finds the other nodes of its cluster, and proves to them that it belongs there.
struct cluster_settings {
  std::string listen{};     // "host:port" for other nodes
  std::string advertise{};  // where they reach it; empty: at `listen`, with the machine's name for "*"
  // The addresses of the nodes that form the cluster at their first start. Empty: the node founds one by itself.
  std::vector<std::string> nodes{};
  std::filesystem::path secret_file{};         // all nodes have the same; or they have the three files below
  std::filesystem::path certificate{};         // this node's own, in PEM
  std::filesystem::path key{};                 // belongs to the certificate
  std::filesystem::path ca{};                  // has signed the certificates of all nodes, and of nobody else
  std::chrono::milliseconds down_after{5000};  // a node that is silent for so long counts as down
  bool keeps_queues = true;                    // false: queues that its clients declare live on other nodes
  unsigned groups_per_node = 2;  // its new replicated queues of one size share so many journal groups
  bool is_standby = false;       // a new node joins as a standby; for a member, its cluster's log decides
  std::string zone{};            // the replicas of a group are spread over the zones of the nodes
  bool spreads = true;           // false: leads and replicas are spread only when an operator asks
  // Spreading begins when the members have not changed for so long.
  std::chrono::milliseconds spread_after{30'000};
  // With so many more connections than another node, this one sends new clients there. 0: it never does.
  std::uint64_t busy_above = 0;
  discovery_settings discovery{};  // serves to form the cluster if `nodes` is empty
};

namespace cluster {

// A member says this of itself. It holds until the member starts anew.
struct node_standing {
  bool is_drained = false;
  std::string zone{};

  friend bool operator==(const node_standing&, const node_standing&) = default;
};

// How the last look at the source of discovery went.
struct discovery_figures {
  bool answers = false;
  std::uint64_t listed_count = 0;  // is that of the last answer
};

// How much a line of the log matters.
enum class severity : std::uint8_t { debug, info, warning, error };
// Logs one line; any thread.
using logger = std::function<void(severity, const std::string&)>;

}  // namespace cluster
}  // namespace posthorn
