// Waits until the replicated queues have committed all acks that this node's clients have sent so far. Acks are not
// confirmed, so a planned switchover needs this barrier on each node of the main site.
//
// Threads   the cluster's. A short-lived actor counts the replies of the queues.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

namespace posthorn {
class broker;
}

namespace posthorn::cluster {

class ack_barrier {
public:
  enum class state : std::uint8_t { waiting, passed, failed };

  // Returns true if the barrier with this id has passed. Otherwise it starts that barrier, unless one is still waiting.
  [[nodiscard]] bool poll(broker& node, std::uint64_t id);

private:
  void start(broker& node);

  std::uint64_t id_ = 0;
  std::shared_ptr<std::atomic<state>> state_ = std::make_shared<std::atomic<state>>(state::failed);
};

}  // namespace posthorn::cluster
