// Sets up a cluster on this machine: free ports, a secret, and a configuration file for each node.
#pragma once

#include "cli/cluster/local_cluster.hpp"

#include <filesystem>
#include <vector>

namespace posthorn {

struct local_node {
  std::string name;
  unsigned port = 0;
  std::filesystem::path settings_file;

  [[nodiscard]] std::string amqp() const { return "127.0.0.1:" + std::to_string(port); }
  [[nodiscard]] std::string management() const { return "127.0.0.1:" + std::to_string(port + http_offset); }
  [[nodiscard]] std::string links() const { return "127.0.0.1:" + std::to_string(port + links_offset); }

  static constexpr unsigned http_offset = 10000, links_offset = 20000;
};

// The plan's directory exists, and the caller has its lock.
[[nodiscard]] result<std::vector<local_node>> lay_out_nodes(const local_cluster_plan& plan);

}  // namespace posthorn
