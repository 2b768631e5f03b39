// Corrects committed offsets that point into records which their partition has lost since the commit.
//
// The coordinator keeps the offset as it was committed. The partition stores where each leader epoch begins, before it
// takes new records, so every reading gives the same correction: mailbox/kafka/leader_epoch.hpp.
//
// Threads   the call's.
#pragma once

#include "gateway/kafka/call.hpp"
#include "mailbox/kafka/group_requests.hpp"

#include <functional>

namespace posthorn::kafka {

// Calls `then` once, perhaps before it returns. It gets `coordinator_loading` if a partition is known to have begun an
// epoch after a commit, and is unavailable. Other unavailable partitions only delay it.
void correct_truncated_offsets(call& c, group_answer answer, std::function<void(group_answer)> then);

}  // namespace posthorn::kafka
