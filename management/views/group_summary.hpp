// A journal group as operators see it: who leads it, and which replicas it has.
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
  std::string name{};  // empty: the node is forgotten, and its replica is not replaced yet
  bool votes = false, is_running = false;
  // Only the leader knows these.
  bool gets_copy = false;
  std::uint64_t lag = 0;  // entries
};

struct group_summary {
  group_id id{};
  std::optional<node_number> leader{};
  std::uint64_t term = 0, committed = 0;
  std::vector<replica_summary> replicas{};

  // Says whether the voters that fit are a majority.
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
  // The group stands still while that node is stopped.
  [[nodiscard]] bool stops_without(node_number node) const {
    return has_voter(node) && !has_majority_of([node](const auto& one) {
             return one.node != node && one.is_running && !one.gets_copy;
           });
  }
  // The group never works again when that node is gone for good.
  [[nodiscard]] bool is_lost_without(node_number node) const {
    return has_voter(node) &&
           !has_majority_of([node](const auto& one) { return one.node != node && !one.name.empty(); });
  }
  [[nodiscard]] bool lacks_replicas() const {
    return std::any_of(replicas.begin(), replicas.end(),
                       [](const auto& one) { return one.votes && !one.is_running; });
  }
  // Its queues are shown on this node: the leader, or else the one that they cannot do without.
  [[nodiscard]] std::optional<node_number> home() const {
    if (leader) return leader;
    for (const auto& one : replicas) {
      if (is_lost_without(one.node)) return one.node;
    }
    return std::nullopt;
  }
};

}  // namespace posthorn::http
