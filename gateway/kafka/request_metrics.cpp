#include "gateway/kafka/request_metrics.hpp"

namespace posthorn::kafka {

request_metrics::counters& request_metrics::counters_of(const api_info& api) {
  auto& found = by_api_.at(static_cast<std::size_t>(&api - all_apis.data()));
  std::call_once(found.made, [&] {
    const auto make = [&](std::string_view name, std::string_view help) {
      return registry_.counter_family("posthorn", name, {"api"}, help, "1", true)
          ->get_or_add({{"api", api.name}});
    };
    found.requests = make("kafka-requests", "Requests of Kafka clients.");
    found.received = make("kafka-received-bytes", "Bytes in the requests of Kafka clients.");
    found.sent = make("kafka-sent-bytes", "Bytes in the responses to Kafka clients.");
  });
  return found;
}

void request_metrics::count_request(const api_info& api, std::size_t size) {
  const auto& found = counters_of(api);
  found.requests->inc();
  found.received->inc(static_cast<std::int64_t>(size));
}

void request_metrics::count_response(const api_info& api, std::size_t size,
                                     std::span<const error_code> codes) {
  if (size != 0) counters_of(api).sent->inc(static_cast<std::int64_t>(size));
  for (const auto code : codes) {
    const auto number = std::to_string(static_cast<int>(code));
    registry_
        .counter_family("posthorn", "kafka-errors", {"api", "code"},
                        "Requests of Kafka clients that failed with this error code, wholly or in part.", "1",
                        true)
        ->get_or_add({{"api", api.name}, {"code", number}})
        ->inc();
  }
}

}  // namespace posthorn::kafka
