// Searches the runs of a workflow at the leaders of all its shards, and merges their results.
//
// Threads   any. No function blocks. `done` is called on any thread, perhaps at once. A node that stops drops it.
// Errors    a search is complete or fails. It can be repeated unless the code is `refused`.
#pragma once

#include "durable/controls/search/run_query.hpp"

namespace posthorn::search {

using search_completion = std::function<void(result<found_runs>)>;

// A standalone node leads the one group 0.
[[nodiscard]] result<std::map<node_number, std::vector<group_id>>> shards_by_leader(const node_context& node,
                                                                                    const std::string& kind);

void search_runs(node_context& node, run_query query, search_completion done);
// Answers `other_nodes::search_runs`.
void search_for_peer(node_context& node, std::string_view query,
                     const std::function<void(result<std::string>)>& done);

}  // namespace posthorn::search
