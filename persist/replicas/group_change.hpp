// One change of a journal group: the batches that came while the last one was under way. Replicas carry it out whole.
#pragma once

#include "persist/tables/commit_request.hpp"

#include <cstdint>
#include <span>
#include <string>

namespace posthorn {

// Every mailbox that is written to, or has a record or a state here, belongs to the group from then on.
struct group_change {
  std::span<const mailbox_write> mailboxes{};
  std::span<const mailbox_id> dropped{};  // these go afterwards, with all that they have
  std::int64_t clock_ahead = 0;  // makes dates of the leader's times, since each node has a clock of its own
};

[[nodiscard]] std::string encoded(const group_change& change);

}  // namespace posthorn
