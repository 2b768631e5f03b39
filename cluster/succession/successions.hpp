// Runs a replica's steps when a group of durable actors is replaced by successors, because it is split or
// recovered (ADR 28).
//
//   report    it makes the group's final content durable, and tells the metadata. That content ends with the
//             seal of a split (group_splitter.hpp), or is all that the survivor of a recovery has
//   pass on   a node that has reported founds the successors, whose actors stay where they are in its store
//   erase     every other node erases its replica, and may then get copies of the successors. After a recovery,
//             it sets the replica aside first (replica_backup.hpp)
//
// All pending steps of a node follow from the group records and its store, so it resumes after a restart.
//
// Threads   the cluster's, which also runs the callbacks.
#pragma once

#include "cluster/schema/shared_schema.hpp"
#include "cluster/succession/group_splitter.hpp"
#include "cluster/succession/replica_backup.hpp"

#include <filesystem>
#include <set>
#include <string>
#include <vector>

namespace posthorn::cluster {

class recoveries;

class successions {
public:
  struct parts {
    node_context& node;
    links& network;
    shared_schema& schema;
    schema_group& members;
    journal_groups& groups;
    replica_store& store;
    node_leaderships& leads;
    const recoveries& queues;
    const std::filesystem::path& data_directory;
  };
  using outcome = std::function<void(const result<bool>&)>;

  explicit successions(parts with);
  successions(const successions&) = delete;
  successions& operator=(const successions&) = delete;

  // `done` is called when the metadata has the plan, with false if there is nothing to split.
  void split(std::string name, std::uint32_t count, outcome done);
  // Recovers a group of actors from this node's replica. `done` is called when the metadata has the decision.
  void recover(group_id group, outcome done);

  // Returns false while the store holds content that a copy of this group would erase or collide with.
  [[nodiscard]] bool may_take_copy(group_id group) const;

private:
  void on_groups();
  void go_on();
  void report_if_final(const group_record& group);
  void clear(group_id old, const std::shared_ptr<const access_registry>& access);
  void propose(succession_change step);
  [[nodiscard]] bool has_final_content(const group_record& group) const;
  [[nodiscard]] bool founds(const group_record& group) const;

  parts with_;
  group_splitter splitter_;
  replica_backup backup_;
  caf::telemetry::int_counter* replaced_count_;
  std::set<group_id> to_clear_, cleared_;  // ancestors that this node's store may still have, and the others
  std::set<group_id> in_store_;            // the store is working on these
  std::set<group_id> written_;             // their final content is durable
  std::set<group_id> proposed_;
  std::optional<std::uint64_t> seen_version_;  // of the access registry
  bool is_armed_ = false;
};

}  // namespace posthorn::cluster
