// How the management API makes this node join a cluster, leave it, be promoted, or stop all but its management port.
//
// Threads   is called on the HTTP server's thread, and answers there.
#pragma once

#include "base/result.hpp"
#include "management/views/standby_summary.hpp"

#include <functional>
#include <string>

namespace posthorn::http {

class membership_view {
public:
  // The answer names the folder in which the present store will lie. The node starts anew behind it.
  using outcome = std::function<void(const result<std::string>&)>;
  using promotion_outcome = std::function<void(const result<promotion_summary>&)>;

  virtual ~membership_view() = default;

  virtual void join(const std::string& address, outcome answer) = 0;
  // `is_forced`: the node leaves although the cluster loses queues or actors with it.
  virtual void leave(bool is_forced, outcome answer) = 0;
  // The node stops behind the answer, and its program stays (node/stopped_node.hpp).
  virtual void stop_app(std::function<void(const result<void>&)> answer) = 0;
  // The node starts anew behind the answer, with the same store.
  virtual void promote(bool is_forced, promotion_outcome answer) = 0;
};

}  // namespace posthorn::http
