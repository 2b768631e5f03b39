// A journal group as defined in the cluster metadata. Its current replicas are recorded in the group's own
// log.
#pragma once

#include "cluster/links/links.hpp"

#include <set>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct group_definition {
  group_id id{};
  node_number home{};  // the initial leader
  // The number of voters, limited to the largest odd number that the members which keep queues allow. 0 means
  // as many as these members allow.
  unsigned size = 3;
  std::vector<store_id> founders{};  // the initial voters, beginning with the store of `home`
  // The group starts with mailboxes that are in the stores of its founders, so every other replica starts with
  // a full copy.
  bool adopts = false;
  bool is_filled = false;  // it adopts the result of a recovery or a split
  // The names of the nodes that an operator has chosen for the replicas. Their number overrides `size`.
  std::vector<std::string> chosen{};
  // Nodes that have not yet reported what their replicas contain of recovered queues. They keep their
  // replicas while they are running.
  std::set<node_number> awaited{};
  bool is_shard = false;             // its leader and replicas are spread over the nodes that run its service
  std::vector<store_id> learners{};  // these start like the founders, but without a vote
  bool is_halted = false;            // its replicas keep their content and logs as they are, for a recovery

  friend bool operator==(const group_definition&, const group_definition&) = default;
};

}  // namespace posthorn::cluster
