// Runs a leader's steps in the split of its group (ADR 28). One group of the cluster is split at a time.
//
//   evict     the group's idle actors go to sleep, a few at a time, while it still serves
//   close     the leader begins a new lead that serves nobody, and only empties the group's outboxes
//   seal      it commits a record that ends the group's history. If an outbox stalls, it reopens instead
//   replace   when the replicas have reported the seal as durable, it asks the metadata for the successors
//
// Nothing here is stored: a new leader starts again, unless it finds the seal.
//
// Threads   the cluster's.
#pragma once

#include "access/group_record.hpp"
#include "cluster/leads/node_leaderships.hpp"
#include "cluster/schema/schema.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace posthorn {
class awake_actor;
}

namespace posthorn::cluster {

class group_splitter {
public:
  struct parts {
    node_context& node;
    links& network;
    schema_group& members;
    journal_groups& groups;
    node_leaderships& leads;
    std::function<void(succession_change)> propose;
  };
  explicit group_splitter(parts with) : with_{std::move(with)} {}

  // Call it often while a split is planned, and once afterwards.
  void go_on(const access_registry& access);

private:
  using time = std::chrono::milliseconds;
  using state = node_leaderships::lead_state;

  void close_and_seal(const access_registry& access, group_id group);
  [[nodiscard]] bool evict_some(group_id group);
  void replace_if_ready(const group_record& group);
  void reopen();
  void postpone(const std::string& why);

  parts with_;
  group_id current_{};
  std::optional<time> closed_since_;
  std::optional<std::vector<std::weak_ptr<awake_actor>>> to_evict_;
  unsigned timeout_count_ = 0;               // of the current split
  std::map<group_id, time> majority_since_;  // a majority has reported the seal since then
  time next_try_{0}, next_seal_{0}, next_warning_{0};
};

}  // namespace posthorn::cluster
