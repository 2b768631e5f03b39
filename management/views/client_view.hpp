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

  // Lists all clients that have opened a virtual host. Calls `answer` once.
  virtual void list_clients(std::function<void(std::vector<client_report>)> answer) const = 0;
  // Lists only the clients of this node.
  virtual void list_own_clients(std::function<void(std::vector<client_report>)> answer) const {
    list_clients(std::move(answer));
  }
  // Closes a client of this node, and sends it the reason. Does nothing if the client is gone.
  virtual void close_client(std::uint64_t id, const std::string& reason) = 0;
  // New clients are closed with this reason. An empty reason admits them again.
  virtual void turn_away(const std::string& /*reason*/) {}
};

}  // namespace posthorn::http
