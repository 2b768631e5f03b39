// Finds queues in which messages pile up. It reads the stats in their ports on demand, and wakes no actor.
//
// Threads   any.
// Limits    `named_max` queues are named for each kind of problem, the fullest first; the last entry counts the others.
#pragma once

#include "broker/telemetry/problems.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

namespace posthorn {

struct node_context;
class vhost_port;

class queue_problems {
public:
  static constexpr std::size_t named_max = 10;
  // Messages that are not consumed or not acknowledged become a problem after this time.
  static constexpr std::chrono::milliseconds wait_max{60'000};

  // The result is cached for 100 ms per thousand queues, so that polling costs the same on a node of any
  // size.
  [[nodiscard]] std::vector<problem> find(const node_context& node,
                                          const std::vector<std::shared_ptr<vhost_port>>& vhosts);

private:
  std::mutex mutex_;  // taken only by callers of `find`
  std::vector<problem> found_;
  std::int64_t good_until_ = 0;
};

}  // namespace posthorn
