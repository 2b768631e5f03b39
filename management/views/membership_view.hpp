// How the management API makes this node join a cluster, leave it, be promoted, or stop all but its management port.
//
// Threads   called on the HTTP server's thread, where the callbacks run too.
#pragma once

#include "base/result.hpp"
#include "management/views/standby_summary.hpp"

#include <functional>
#include <string>

namespace posthorn::http {

class membership_view {
public:
  // Receives the folder to which the current store will be moved. The node restarts after the response.
  using outcome = std::function<void(const result<std::string>&)>;
  using promotion_outcome = std::function<void(const result<promotion_summary>&)>;

  virtual ~membership_view() = default;

  virtual void join(const std::string& address, outcome answer) = 0;
  // With `is_forced`, the node leaves even if the cluster loses queues or actors with it.
  virtual void leave(bool is_forced, outcome answer) = 0;
  // The node stops after the response, but its process keeps running (node/stopped_node.hpp).
  virtual void stop_app(std::function<void(const result<void>&)> answer) = 0;
  // The node restarts after the response, with the same store.
  virtual void promote(bool is_forced, promotion_outcome answer) = 0;
};

}  // namespace posthorn::http
