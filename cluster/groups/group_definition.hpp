// A journal group as the schema has it. Who its replicas are by now is in the group's own log.
#pragma once

#include "cluster/links/links.hpp"

#include <set>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct group_definition {
  group_id id{};
  node_number home{};  // it leads at first
  // The group has so many voters, or the largest odd number that the members which keep queues allow. 0: as many as these allow.
  unsigned size = 3;
  std::vector<store_id> founders{};  // the first voters, and the home's store first
  // The group begins with mailboxes that its only founder had alone, so every other replica begins with a copy.
  bool adopts = false;
  bool is_filled = false;  // it adopts what a recovery gives it: cluster/recovery/group_filler.hpp
  // An operator has chosen the nodes with these names, and their number counts instead of `size`.
  std::vector<std::string> chosen{};
  // These nodes have not said yet what their replicas have of recovered queues, so they keep them while they run.
  std::set<node_number> awaited{};

  friend bool operator==(const group_definition&, const group_definition&) = default;
};

}  // namespace posthorn::cluster
