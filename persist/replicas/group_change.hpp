// One change of a Raft group: the batches that arrived while the previous change was in flight. Replicas
// apply it atomically.
#pragma once

#include "persist/tables/commit_request.hpp"

#include <cstdint>
#include <span>
#include <string>

namespace posthorn {

// Every mailbox that is written to, or has a record or a state here, belongs to the group from then on.
struct group_change {
  std::span<const mailbox_write> mailboxes{};
  std::span<const mailbox_id> dropped{};  // deleted after the writes, with all their data
  std::int64_t clock_ahead = 0;           // converts the leader's times to dates; each node has its own clock
};

[[nodiscard]] std::string encoded(const group_change& change);

}  // namespace posthorn
