// Decides the next step by which the leads and the replicas of all groups are spread over the nodes.
//
// Every node asks this about the same picture, and only the leader of the group that is named acts. Each step makes the
// picture more even, or prepares one that does, so the steps come to an end.
#pragma once

#include "cluster/groups/group_frames.hpp"

#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct spread_node {
  store_id store{};
  std::string zone{};  // empty: it shares a zone with no other
  bool is_fit = true;  // it runs, has room, and is neither drained nor leaving
  bool keeps_queues = true;
};

struct spread_group {
  group_id id{};
  store_id leader{};
  std::vector<store_id> voters{};
  group_mobility mobility{};
};

struct spread_step {
  enum class kind : std::uint8_t { lead, replica };
  kind what = kind::lead;
  group_id group{};
  store_id from{}, to{};

  friend bool operator==(const spread_step&, const spread_step&) = default;
};

// Replicas are spread over zones first and then by their number, one at a time, and only while all nodes that keep queues are
// fit. The leader's own replica stays. Leads are spread by their weights.
[[nodiscard]] std::optional<spread_step> next_spread_step(const std::vector<spread_node>& nodes,
                                                          const std::vector<spread_group>& groups);

}  // namespace posthorn::cluster
