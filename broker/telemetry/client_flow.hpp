// Counts one client's publishes and deliveries for the flow meter (broker/telemetry/flow_meter.hpp). A message only increments
// counters; names are copied and the meter is locked once per batch of messages.
//
// Threads   a plain value of one connection's thread.
#pragma once

#include "broker/telemetry/flow_meter.hpp"
#include "mailbox/routing/topology.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// Returns the client's `connection_name`, or else its user. `properties` is an encoded field table.
[[nodiscard]] std::string flow_name_of(std::string_view properties, const std::string& user);

class client_flow {
public:
  client_flow(flow_meter& meter, std::string vhost, std::string name)
      : meter_{meter}, vhost_{std::move(vhost)}, name_{std::move(name)} {}

  void on_published(std::string_view exchange, const std::vector<queue_ptr>& queues);
  void on_delivered(const queue_ptr& queue) { ++delivered_[queue]; }
  // Passes all counts to the meter.
  void commit();

private:
  using queue_counts = boost::unordered_flat_map<queue_ptr, std::uint64_t, std::hash<queue_ptr>>;
  struct exchange_counts {
    std::uint64_t published = 0;
    queue_counts copies;
  };

  flow_meter& meter_;
  const std::string vhost_, name_;
  std::map<std::string, exchange_counts, std::less<>> published_;
  queue_counts delivered_;
};

}  // namespace posthorn
