// Bounds how long an attempt in a worker can run after its loss, before the worker asks it to stop
// (docs/reference/workflow-rules.md).
//
// Each start of a node, and each leader of a Raft group, stores its stop time before it starts an attempt. So its
// successor waits long enough, even if that has other settings. Attempts write nothing for it.
//
// Threads   any. Times are in milliseconds, by the node's clock for durations.
#pragma once

#include "mailbox/message/ids.hpp"

#include <cstdint>

namespace posthorn {

struct key_epochs;
struct node_context;
struct outgoing;

// Returns the time for the attempts that this node starts.
[[nodiscard]] std::int64_t stop_time_of(const node_context& node);
// Adds this node's time to the batch that begins an epoch. Returns by when the attempts of all earlier epochs were asked to stop.
[[nodiscard]] std::int64_t store_stop_time(const node_context& node, group_id group, outgoing& with);
// Returns by when an attempt was asked to stop if it is lost or aborted now, or belongs to an earlier epoch.
[[nodiscard]] std::int64_t latest_stop(const node_context& node, const key_epochs* epochs);

}  // namespace posthorn
