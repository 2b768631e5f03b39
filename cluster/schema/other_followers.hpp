// Tracks how far the other running nodes have applied the metadata log, and which of them are not worth
// waiting for.
//
// Threads   none: a plain value.
#pragma once

#include "mailbox/message/ids.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <vector>

namespace posthorn::cluster {

class other_followers {
public:
  static constexpr std::chrono::milliseconds wait_max{1000};

  void on_up(node_number node) { nodes_[node] = {}; }
  void on_down(node_number node) { nodes_.erase(node); }
  // The node is silent or its process has exited, so it is not waited for until it makes progress again.
  void on_lost(node_number node) {
    if (const auto found = nodes_.find(node); found != nodes_.end())
      found->second.missed = found->second.followed + 1;
  }
  void on_followed(node_number node, std::uint64_t index) {
    if (const auto found = nodes_.find(node); found != nodes_.end()) found->second.followed = index;
  }

  // Returns true if the wait for this index is over. A node that has not reached it within `wait_max` counts
  // as lagging, and is not waited for again until it has.
  [[nodiscard]] bool end_wait(std::uint64_t index, std::chrono::milliseconds waited) {
    for (auto& [number, node] : nodes_) {
      if (node.followed >= index || node.followed < node.missed) continue;
      if (waited < wait_max) return false;
      node.missed = index;
    }
    return true;
  }

  [[nodiscard]] std::vector<node_number> running() const {
    std::vector<node_number> out;
    for (const auto& [number, node] : nodes_) out.push_back(number);
    return out;
  }

private:
  struct progress {
    std::uint64_t followed = 0, missed = 0;
  };
  std::map<node_number, progress> nodes_;
};

}  // namespace posthorn::cluster
