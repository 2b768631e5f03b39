// A holder set lists the nodes whose clients may hold unacked messages of a Raft group. The leader sends the
// new set to all of them before it redelivers the messages of a node that it has removed. The nodes show their
// sets to the next leader, which can thus reject claims that were already void before it took over.
//
// Threads   a plain value.
#pragma once

#include "mailbox/message/ids.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <tuple>
#include <vector>

namespace posthorn::cluster {

struct holder_set {
  struct entry {
    node_number node{};
    std::uint64_t since = 0;  // the node has lost no unacked messages since this rank
  };

  std::uint64_t epoch = 0;
  std::uint64_t rank = 0;  // counts changed entries and new consumers, across leader changes
  std::vector<entry> entries{};

  // Returns 0 if the node is not in the set.
  [[nodiscard]] std::uint64_t since(node_number node) const noexcept {
    const auto found =
        std::find_if(entries.begin(), entries.end(), [node](const entry& one) { return one.node == node; });
    return found == entries.end() ? 0 : found->since;
  }
  void remove(node_number node) {
    std::erase_if(entries, [node](const entry& one) { return one.node == node; });
    ++rank;
  }
  // Gives the node an entry that differs from its entry in `shown`, the set that it presented.
  void add(node_number node, const holder_set& shown) {
    rank = std::max(rank, shown.rank) + 1;
    entries.push_back({node, rank});
  }

  // Returns the first holder set of a new leader. A node keeps its entry if that entry is the same in its own
  // set and in the newest set.
  [[nodiscard]] static holder_set following(std::uint64_t lead,
                                            const std::map<node_number, holder_set>& shown) {
    holder_set newest, out{lead};
    for (const auto& [node, one] : shown) {
      if (std::tie(newest.epoch, newest.rank) < std::tie(one.epoch, one.rank)) newest = one;
      out.rank = std::max(out.rank, one.rank);
    }
    for (const auto& [node, one] : shown) {
      if (const auto own = one.since(node); own != 0 && own == newest.since(node)) {
        out.entries.push_back({node, own});
      } else {
        out.add(node, one);
      }
    }
    return out;
  }
};

}  // namespace posthorn::cluster
