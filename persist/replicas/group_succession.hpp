// A Raft group of durable actors is replaced by new groups when it is split or recovered (ADR 28). The rows of
// its actors stay where they are; only the records that name their group change.
#pragma once

#include "mailbox/message/ids.hpp"
#include "persist/tables/succession_record.hpp"

#include <string_view>

namespace posthorn {

// A group with this record in `receipts_of(group)` has committed its last change.
inline constexpr std::string_view seal_key = "sealed";

// Outboxes and receipts have ids from here on, and the mailboxes of actors and queues have lower ones.
inline constexpr mailbox_id first_between_journals{std::uint64_t{1} << 63U};

struct group_succession {
  group_id from{};
  succession_record to{};  // has a successor; the first gets the outboxes, unless `from` is sealed
  // This node lacks some successors. Their actors are erased before the others start, so that no copy meets them.
  bool is_partial = false;
};

}  // namespace posthorn
