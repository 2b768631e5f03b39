// Counts the requests, errors and bytes of Kafka clients by API. A series appears with its first request.
//
// Threads   any.
#pragma once

#include "gateway/kafka/messages.hpp"

#include <caf/telemetry/counter.hpp>
#include <caf/telemetry/metric_registry.hpp>

#include <array>
#include <mutex>
#include <span>

namespace posthorn::kafka {

class request_metrics {
public:
  explicit request_metrics(caf::telemetry::metric_registry& registry) noexcept : registry_{registry} {}

  void count_request(const api_info& api, std::size_t size);
  void count_response(const api_info& api, std::size_t size, std::span<const error_code> codes);

private:
  struct counters {
    std::once_flag made;
    caf::telemetry::int_counter *requests = nullptr, *received = nullptr, *sent = nullptr;
  };
  counters& counters_of(const api_info& api);

  caf::telemetry::metric_registry& registry_;
  std::array<counters, all_apis.size()> by_api_{};
};

}  // namespace posthorn::kafka
