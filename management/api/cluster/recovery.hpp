// Helpers for the handlers that deal with queues that were recovered from one replica.
//
// Threads   any.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/cluster_view.hpp"

#include <vector>

namespace posthorn::http {

// Lists the recovered queues for which `node` has not yet reported whether it has more messages.
[[nodiscard]] std::vector<scoped_name> recoveries_awaiting(const call& asked, node_number node);

}  // namespace posthorn::http
