// The subscriptions of one I/O thread's connections. It gives each connection all its messages of a batch at once.
//
// Threads   its I/O thread.
#pragma once

#include "base/ring.hpp"
#include "gateway/mqtt/live_routes.hpp"
#include "gateway/mqtt/topic_tree.hpp"

#include <array>

namespace posthorn::mqtt {

class client;

class local_subscribers {
public:
  struct batch {
    std::string vhost{};
    std::vector<envelope_ptr> messages{};
    completion done{};
    std::size_t next = 0;
  };

  local_subscribers(hub& shared, std::size_t thread) : hub_{shared}, thread_{thread} {}

  // A client removes its subscriptions before it ends.
  void add(const std::string& vhost, const std::string& filter, live_scope scope, client& who);
  void remove(const std::string& vhost, const std::string& filter, live_scope scope, client& who);
  void deliver(batch messages);
  void stop() noexcept { waiting_.clear(); }

private:
  using trees = std::array<topic_tree<client*>, 2>;  // by `live_scope`

  void deliver_next();

  hub& hub_;
  const std::size_t thread_;
  std::map<std::string, trees, std::less<>> vhosts_;
  ring<batch> waiting_;
};

}  // namespace posthorn::mqtt
