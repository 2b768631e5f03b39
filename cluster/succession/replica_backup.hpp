// Saves this node's replicas of groups of actors that were recovered without it, before they are erased. Such a
// replica may have turns that the survivor lacked.
//
// It copies the store's tables to a new folder in `DATA_DIR/set-aside`, which `posthorn actors export --from-backup`
// reads. One copy serves all groups that wait. After a crash or a failure, the copy starts again.
//
// Threads   the cluster's. A thread of its own writes the copy.
#pragma once

#include "broker/node_context.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/groups/replica_store.hpp"
#include "cluster/store/cluster_executor.hpp"

#include <chrono>
#include <filesystem>
#include <memory>
#include <set>
#include <thread>

namespace posthorn::cluster {

class replica_backup {
public:
  struct parts {
    node_context& node;
    links& network;
    journal_groups& groups;
    replica_store& store;
    std::filesystem::path data_directory;
  };
  explicit replica_backup(parts with);
  ~replica_backup() { back_->close(); }
  replica_backup(const replica_backup&) = delete;
  replica_backup& operator=(const replica_backup&) = delete;

  // Starts or continues to save a group that has stopped. Call it again until it returns true.
  [[nodiscard]] bool save(group_id group);

private:
  void write_out(group_id group);
  void start_copy();
  void on_copied(const std::set<group_id>& groups, const result<std::filesystem::path>& folder);

  parts with_;
  const std::shared_ptr<cluster_executor> back_;
  std::set<group_id> begun_, saved_;
  std::set<group_id> waiting_;  // These are complete in the store, and in no copy yet.
  std::chrono::milliseconds copy_at_{0};
  std::jthread copier_;  // It is joinable while a copy is under way.
};

}  // namespace posthorn::cluster
