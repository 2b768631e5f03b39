// Queues that were recovered from one replica, for the handlers that speak of them.
//
// Threads   any.
#pragma once

#include "management/api/call.hpp"
#include "management/views/cluster_view.hpp"

#include <vector>

namespace posthorn::http {

// Lists the recovered queues of which that node has not said yet whether it has more messages.
[[nodiscard]] std::vector<scoped_name> recoveries_awaiting(const call& asked, node_number node);

}  // namespace posthorn::http
