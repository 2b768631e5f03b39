// A seating names the nodes whose clients may hold messages of a journal group. The leader tells it to all of them before it gives
// away what another one held. So the next leader, to which they show it, refuses claims that were void before it came.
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
  struct seat {
    node_number node{};
    std::uint64_t since = 0;  // the node has lost nothing since this rank
  };

  std::uint64_t epoch = 0;
  std::uint64_t rank = 0;  // counts changes of the seats and arrivals of consumers, from lead to lead
  std::vector<seat> seats{};

  // 0: the node has no seat.
  [[nodiscard]] std::uint64_t since(node_number node) const noexcept {
    const auto found =
        std::find_if(seats.begin(), seats.end(), [node](const seat& s) { return s.node == node; });
    return found == seats.end() ? 0 : found->since;
  }
  void remove(node_number node) {
    std::erase_if(seats, [node](const seat& s) { return s.node == node; });
    ++rank;
  }
  // The node gets a seat that differs from the one in the seating that it shows.
  void add(node_number node, const holder_set& shown) {
    rank = std::max(rank, shown.rank) + 1;
    seats.push_back({node, rank});
  }

  // Makes the first seating of a lead. A node keeps its seat if the newest of the seatings agrees with its own about it.
  [[nodiscard]] static holder_set following(std::uint64_t lead,
                                            const std::map<node_number, holder_set>& shown) {
    holder_set newest, out{lead};
    for (const auto& [node, one] : shown) {
      if (std::tie(newest.epoch, newest.rank) < std::tie(one.epoch, one.rank)) newest = one;
      out.rank = std::max(out.rank, one.rank);
    }
    for (const auto& [node, one] : shown) {
      if (const auto own = one.since(node); own != 0 && own == newest.since(node)) {
        out.seats.push_back({node, own});
      } else {
        out.add(node, one);
      }
    }
    return out;
  }
};

}  // namespace posthorn::cluster
