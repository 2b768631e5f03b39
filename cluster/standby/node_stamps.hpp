// The vector clock of one node. It covers the entries that the node has committed as a leader, and the stamps that it has
// heard. causal_cut.hpp explains what a standby does with them.
//
// Threads   any thread may call the functions of `causal_stamps`.
#pragma once

#include "broker/interfaces/causal_stamps.hpp"
#include "broker/node_context.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/schema/shared_schema.hpp"

#include <atomic>
#include <mutex>
#include <optional>
#include <set>

namespace posthorn::cluster {

// Returns the latest stamp that this node's replica has applied.
[[nodiscard]] std::optional<log_stamp> applied_stamp(const node_context& node, group_id group);

class node_stamps final : public causal_stamps {
public:
  struct parts {
    node_context& node;
    links& network;
    schema_group& group;
    shared_schema& schema;
    journal_groups& groups;
  };
  // Construct it before any other listener of the groups, so that a stamp covers a commit before a message reports it.
  explicit node_stamps(parts with);

  void enable() noexcept override;
  [[nodiscard]] std::string stamp() const override;
  [[nodiscard]] std::string stamp_to_store() const override;
  void hear(std::string_view stamp) override;
  [[nodiscard]] std::uint64_t heard_count() const noexcept override { return heard_count_; }

private:
  void follow_metadata();
  void on_lead_begun(group_id group);
  void on_committed(group_id group);
  [[nodiscard]] bool has_actors(group_id group) const;
  void merge(const log_stamp& other);

  const parts with_;
  std::atomic<bool> has_standby_{false};
  std::atomic<std::uint64_t> heard_count_{0};

  mutable std::mutex mutex_;  // guards the following
  log_stamp clock_;
  std::set<group_id> defined_;
};

}  // namespace posthorn::cluster
