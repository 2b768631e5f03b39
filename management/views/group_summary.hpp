// A Raft group as operators see it: its leader and its replicas.
//
// Threads   plain values.
#pragma once

#include "mailbox/message/ids.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::http {

struct replica_summary {
  node_number node{};
  std::string name{};  // empty if the node was forgotten, and its replica is not replaced yet
  bool votes = false, is_running = false;
  bool is_behind =
      false;  // it lacks entries that were committed a while ago, or has not shown that it has them
  // Only the leader knows these.
  bool gets_copy = false;
  std::uint64_t lag = 0;  // entries
};

struct group_summary {
  group_id id{};
  std::optional<node_number> leader{};
  std::uint64_t term = 0, committed = 0;
  std::vector<replica_summary> replicas{};
  double lease_seconds = 0;   // only on the leader
  bool wants_copies = false;  // it is defined with more than one replica

  // Returns true if the voters that satisfy `fits` are a majority.
  template <class Fits>
  [[nodiscard]] bool has_majority_of(Fits fits) const {
    int balance = 0;
    for (const auto& one : replicas) balance += !one.votes ? 0 : fits(one) ? 1 : -1;
    return balance > 0;
  }
  [[nodiscard]] bool has_voter(node_number node) const {
    return std::any_of(replicas.begin(), replicas.end(),
                       [node](const auto& one) { return one.votes && one.node == node; });
  }
  // Returns true if the group is unavailable while `node` is stopped. Without a leader, no replica is known to be in sync.
  [[nodiscard]] bool stops_without(node_number node) const {
    return has_voter(node) && !has_majority_of([this, node](const auto& one) {
             return leader && one.node != node && one.is_running && !one.gets_copy && !one.is_behind;
           });
  }
  // Returns true if the group can never regain a majority once `node` is gone for good.
  [[nodiscard]] bool is_lost_without(node_number node) const {
    return has_voter(node) &&
           !has_majority_of([node](const auto& one) { return one.node != node && !one.name.empty(); });
  }
  [[nodiscard]] bool lacks_replicas() const {
    return std::any_of(replicas.begin(), replicas.end(),
                       [](const auto& one) { return one.votes && !one.is_running; });
  }
  // Returns true if the group confirms from one disk, although it is defined with more.
  [[nodiscard]] bool has_one_replica() const {
    return wants_copies && leader && std::ranges::count(replicas, true, &replica_summary::votes) == 1;
  }
  // Returns the node on which the group's queues are shown: the leader, or else a node without which they are
  // lost.
  [[nodiscard]] std::optional<node_number> home() const {
    if (leader) return leader;
    for (const auto& one : replicas) {
      if (is_lost_without(one.node)) return one.node;
    }
    return std::nullopt;
  }
};

}  // namespace posthorn::http
