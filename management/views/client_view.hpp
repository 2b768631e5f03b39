// The clients of the node, as the management API shows them.
//
// Threads   called on the HTTP server's threads, several at a time; answers come on any.
#pragma once

#include "gateway/core/client_report.hpp"

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {

class client_view {
public:
  virtual ~client_view() = default;

  // All that have opened a virtual host. Answers once.
  virtual void list_clients(std::function<void(std::vector<client_report>)> answer) const = 0;
  // Leaves out those of the cluster's other nodes.
  virtual void list_own_clients(std::function<void(std::vector<client_report>)> answer) const {
    list_clients(std::move(answer));
  }
  // Closes one of its own, and tells it why; one that is gone is none of our business.
  virtual void close_client(std::uint64_t id, const std::string& reason) = 0;
  // New clients are closed with these words, until they are taken back by an empty text.
  virtual void turn_away(const std::string& /*reason*/) {}
};

}  // namespace posthorn::http
