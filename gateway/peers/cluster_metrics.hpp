// A node's metrics about its cluster. It asks nobody for them.
#pragma once

#include "gateway/http/cluster_view.hpp"

#include <string>

namespace posthorn::peers {

[[nodiscard]] std::string cluster_metrics(const http::cluster_summary& cluster,
                                          const http::member_report& own);

}  // namespace posthorn::peers
