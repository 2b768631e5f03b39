// Everything that a cluster member needs from its machine: the network, the disk for the log, randomness, and
// a way to wait. This class is the real machine. The simulator of whole nodes derives its own, which runs in
// one thread on virtual time.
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
  // Copies of the writer share their syncs. The last copy must be destroyed before the links.
  [[nodiscard]] virtual directory_writer start_writer(std::shared_ptr<cluster_directory> directory,
                                                      links& network, logger log,
                                                      std::function<void(const std::string&)> on_fatal);
  [[nodiscard]] virtual std::uint64_t draw_seed() { return draw_id(); }
  [[nodiscard]] virtual group_settings limits() { return {.slows_when_quiet = true}; }
  [[nodiscard]] virtual replica_store_limits store_limits() { return {}; }
  // Blocks until the cluster thread has set the result.
  [[nodiscard]] virtual result<void> await(std::future<result<void>> answer) { return answer.get(); }
};

}  // namespace posthorn::cluster
