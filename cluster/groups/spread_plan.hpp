// Decides the next step in rebalancing the leaders and replicas of all groups across the nodes.
//
// Every node computes the step from the same view of the cluster, and only the leader of the named group
// acts. Each step improves the balance, or prepares a step that does, so rebalancing terminates.
#pragma once

#include "cluster/groups/group_frames.hpp"

#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct spread_node {
  store_id store{};
  std::string zone{};  // if empty, it shares a zone with no other node
  bool is_fit = true;  // it is running, has free space, and is neither drained nor leaving
  bool keeps_queues = true;
};

struct spread_group {
  group_id id{};
  store_id leader{};
  std::vector<store_id> voters{};
  group_mobility mobility{};
  // If set, only these nodes may get the leadership or a replica, whether or not they keep queues.
  std::optional<std::vector<store_id>> targets{};
};

struct spread_step {
  enum class kind : std::uint8_t { lead, replica };
  kind what = kind::lead;
  group_id group{};
  store_id from{}, to{};

  friend bool operator==(const spread_step&, const spread_step&) = default;
};

// Replicas are balanced across zones first and then by their number, one at a time, and only while all nodes
// that keep queues are fit. The leader's own replica is never moved. Leaders are balanced by the weights of
// their groups.
[[nodiscard]] std::optional<spread_step> next_spread_step(const std::vector<spread_node>& nodes,
                                                          const std::vector<spread_group>& groups);

}  // namespace posthorn::cluster
