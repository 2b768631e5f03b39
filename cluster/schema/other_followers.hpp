// Knows how far the other running nodes have followed the schema's log, and which of them are not worth waiting for.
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
  // It is silent, or its process is gone, so nobody waits for it until it gets on again.
  void on_lost(node_number node) {
    if (const auto found = nodes_.find(node); found != nodes_.end())
      found->second.missed = found->second.followed + 1;
  }
  void on_followed(node_number node, std::uint64_t index) {
    if (const auto found = nodes_.find(node); found != nodes_.end()) found->second.followed = index;
  }

  // Says whether the wait for this index is over. A node that has not come so far within `wait_max` lags, and nobody waits for
  // it again until it has.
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
