// Finds queues in which messages pile up. It reads the figures in their ports when somebody asks, and wakes no actor.
//
// Threads   any.
// Limits    `named_max` queues are named for each kind of problem, the fullest first; the last entry counts the others.
#pragma once

#include "broker/problems.hpp"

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
  // Messages that nobody takes or answers are a problem after this time.
  static constexpr std::chrono::milliseconds wait_max{60'000};

  // An answer is given again for a tenth of a second for each thousand queues, so that asking costs the same on any node.
  [[nodiscard]] std::vector<problem> find(const node_context& node,
                                          const std::vector<std::shared_ptr<vhost_port>>& vhosts);

private:
  std::mutex mutex_;  // only those who ask take it
  std::vector<problem> found_;
  std::int64_t good_until_ = 0;
};

}  // namespace posthorn
