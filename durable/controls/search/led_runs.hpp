// Searches the runs of the shards that this node leads.
//
// Threads   it reads the store for up to some tenths of a second, so it runs on a reader thread.
// Errors    `unreachable` if the node does not lead a shard, lacks the kind, or is still building the index.
#pragma once

#include "durable/controls/search/run_query.hpp"

namespace posthorn::search {

[[nodiscard]] result<found_runs> search_led_runs(node_context& node, const run_query& query);

}  // namespace posthorn::search
