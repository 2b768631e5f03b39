// Lists the connected workers below /workers in the node's tree. An actor represents each worker there: it ends
// when the connection does, and the connection is closed when the actor ends.
//
// Threads   any.
#pragma once

#include "actors/supervisor.hpp"

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>

namespace posthorn {
class broker;
}

namespace posthorn::worker_gateway {

class worker_tree {
public:
  struct entry {
    std::string name;
    std::atomic<std::uint64_t> task_count{0};

    std::mutex mutex;  // guards the following fields
    caf::actor actor;
    bool may_start = true;
  };

  // A name that is in use gets a number. `on_exit` is called on any thread when the actor has ended.
  [[nodiscard]] std::shared_ptr<entry> add(broker& node, const std::string& name,
                                           std::function<void()> on_exit);
  // The supervisor records a failure unless `failure_reason` is empty.
  void remove(entry& worker, const std::string& failure_reason);
  // Call this when all connections have ended.
  void stop();

private:
  void join(broker& node);

  std::mutex mutex_;                        // guards the following fields
  std::shared_ptr<supervisor> supervisor_;  // null until the first worker connects
  std::set<std::string> names_;
};

}  // namespace posthorn::worker_gateway
