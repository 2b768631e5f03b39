// Gives a partition or coordinator whose group may never commit again a new mailbox in a new group. Its files are
// linked, not copied. Changes in the tail of the Raft log may have been acknowledged, so they are included.
//
// Threads   the committer's.
// Errors    those of the store. After `overloaded`, the call can be repeated.
#pragma once

#include "persist/store.hpp"

namespace posthorn {

// Stores what the tables have of `from` under `to`. Returns the rest, for a change of `group`.
[[nodiscard]] result<atomic_writes> salvage_partition(
    store& in, mailbox_id from, group_id group, mailbox_id to,
    std::span<const std::shared_ptr<const std::string>> tail, std::uint64_t tail_end);

}  // namespace posthorn
