// Sums up the channels of a connection, and names its bottleneck.
//
// Threads   pure functions.
#pragma once

#include "gateway/core/client_report.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn::http {

struct client_totals {
  double publish_rate = 0, deliver_rate = 0;  // messages per second
  std::uint64_t unacknowledged = 0;
  std::string waits_for;  // "disk", "its own reading", "prefetch 1"; empty if it waits for nothing
};

[[nodiscard]] client_totals totals_of(const client_report& client);

// Returns the connection's name in RabbitMQ's format: "127.0.0.1:53644 -> 127.0.0.1:5672".
[[nodiscard]] std::string connection_name_of(const client_report& client);

// Returns the client property `connection_name`, the client id or the property `fallback`; empty if it has none.
[[nodiscard]] std::string given_name_of(const client_report& client, std::string_view fallback = {});

}  // namespace posthorn::http
