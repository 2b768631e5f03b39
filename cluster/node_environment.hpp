// All that a member of a cluster takes from its machine: the network, the log's disk, chance, and a way to wait. This class is
// the real machine. The simulator of whole nodes derives its own, which runs in one thread on virtual time.
//
// Threads   the one that starts the broker.
#pragma once

#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/groups/group_parts.hpp"
#include "cluster/links/tcp_links.hpp"
#include "cluster/store/stored_replicas.hpp"

#include <future>

namespace posthorn::cluster {

class node_environment {
public:
  node_environment() = default;
  virtual ~node_environment() = default;
  node_environment(const node_environment&) = delete;
  node_environment& operator=(const node_environment&) = delete;

  [[nodiscard]] virtual result<std::shared_ptr<cluster_directory>> open_directory(
      const std::filesystem::path& data_directory, const std::string& node_name);
  [[nodiscard]] virtual result<std::unique_ptr<tcp_links>> open_links(const cluster_settings& settings,
                                                                      node_identity self, logger log);
  // Copies of the writer share their syncs. The last one has to go before the links do.
  [[nodiscard]] virtual directory_writer start_writer(std::shared_ptr<cluster_directory> directory,
                                                      links& network, logger log,
                                                      std::function<void(const std::string&)> on_fatal);
  [[nodiscard]] virtual std::uint64_t draw_seed() { return draw_id(); }
  [[nodiscard]] virtual group_settings limits() { return {}; }
  [[nodiscard]] virtual replica_store_limits store_limits() { return {}; }
  // Returns when the cluster's thread has given the answer.
  [[nodiscard]] virtual result<void> await(std::future<result<void>> answer) { return answer.get(); }
};

using surroundings [[deprecated("use node_environment")]] = node_environment;

}  // namespace posthorn::cluster
