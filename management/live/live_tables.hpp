// The tables of `/live`: one sorted and filtered page of queues, streams, exchanges, connections or kinds.
// JSON is built only for the rows of that page.
//
// Threads   its caller's.
#pragma once

#include "gateway/core/client_report.hpp"
#include "management/api/core/call.hpp"
#include "management/live/live_client.hpp"
#include "management/live/live_subscription.hpp"
#include "management/live/peer_readings.hpp"

#include <memory>
#include <string_view>
#include <vector>

namespace posthorn::http {

// The user for whom a snapshot is built.
struct live_viewer {
  std::shared_ptr<const user> who;
  std::shared_ptr<const access_registry> access;
  identity_ptr external{};  // null for a local user

  [[nodiscard]] bool sees_vhost(std::string_view vhost) const;
  [[nodiscard]] vhost_permissions_ptr permissions(std::string_view vhost) const;
  // The user in whose name other nodes are polled. They do not know an external user, so the node polls as itself,
  // and the caller must use only those parts of the responses that the viewer may see.
  [[nodiscard]] std::string polling_user() const;
};

[[nodiscard]] live_outcome queue_table(const node_parts& node, const live_subscription& want,
                                       const live_viewer& viewer);
// Only a stream's own node knows the times of its messages, so `peers` asks for them.
[[nodiscard]] live_outcome stream_table(const node_parts& node, const live_subscription& want,
                                        const live_viewer& viewer, peer_readings& peers);
[[nodiscard]] live_outcome exchange_table(const node_parts& node, const live_subscription& want,
                                          const live_viewer& viewer);
[[nodiscard]] live_outcome connection_table(const node_parts& node, const live_subscription& want,
                                            const live_viewer& viewer,
                                            const std::vector<client_report>& clients);
[[nodiscard]] live_outcome kind_table(const node_parts& node, const live_subscription& want,
                                      const live_viewer& viewer);

}  // namespace posthorn::http
