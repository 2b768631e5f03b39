// A Raft group of durable actors is replaced by new groups when it is split or recovered (ADR 28). The rows of
// its actors stay where they are; only the records that name their group change.
#pragma once

#include "mailbox/message/ids.hpp"

#include <functional>
#include <string_view>
#include <vector>

namespace posthorn {

// A group with this record in `receipts_of(group)` has committed its last change.
inline constexpr std::string_view seal_key = "sealed";

struct group_succession {
  group_id from{};
  std::vector<group_id> successors{};  // not empty; the first gets the outboxes, unless `from` is sealed
  // Returns the group of the actor with this path. The actor is erased if that is none of `successors`.
  std::function<group_id(std::string_view)> group_of{};
};

}  // namespace posthorn
