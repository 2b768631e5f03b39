// Samples this node's part of the flow map: the rates of its flow meter, and its queues, topics, kinds,
// workers and clients.
//
// Threads   the HTTP server's, several at a time. A sample is made by one, and shared for a moment.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace posthorn {

class broker;
struct client_report;
namespace http {
struct flow_sample;
}

class node_flow {
public:
  // Returns null if the last sample is too old.
  [[nodiscard]] std::shared_ptr<http::flow_sample> recent();
  [[nodiscard]] std::shared_ptr<http::flow_sample> sample(broker& running,
                                                          const std::vector<client_report>& clients);

private:
  class builder;
  // The rates of a kind are differences between samples.
  struct kind_trend {
    std::uint64_t waiting = 0, failures = 0;
    double growth = 0, failure_rate = 0;
  };

  // Returns the number of awake actors.
  std::size_t add_kinds(broker& running, builder& to, std::int64_t passed);

  std::mutex mutex_;  // guards all fields
  std::shared_ptr<http::flow_sample> last_;
  std::int64_t sampled_at_ = 0;  // in milliseconds of the steady clock
  std::map<std::string, kind_trend, std::less<>> trends_;
};

}  // namespace posthorn
