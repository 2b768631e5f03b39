// A node's metrics about its cluster. They need no request to another node.
#pragma once

#include "access/access_registry.hpp"
#include "cluster/settings.hpp"
#include "cluster/standby/standby_watch.hpp"
#include "management/views/cluster_view.hpp"

#include <string>

namespace posthorn::peers {

[[nodiscard]] std::string cluster_metrics(const http::cluster_summary& cluster,
                                          const http::member_report& own);
[[nodiscard]] std::string recovery_metrics(const access_registry& access);
// Returns an empty string if the cluster has no standby, and this process has promoted none.
[[nodiscard]] std::string standby_metrics(const http::cluster_summary& cluster,
                                          const std::optional<cluster::promotion_figures>& promotion);
[[nodiscard]] std::string discovery_metrics(const std::optional<cluster::discovery_figures>& found);

[[nodiscard]] std::string lease_metrics(bool has_lease);

}  // namespace posthorn::peers
