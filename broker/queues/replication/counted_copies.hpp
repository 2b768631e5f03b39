// Copies of the numbered publishes that a replicated mailbox has not confirmed or rejected, by sending node.
// A node resends its publishes only to a new leader. When the mailbox is rebuilt within one leader term,
// these copies are replayed instead, and the mailbox's records show which of them it has stored
// (mailbox/queue/counted_publishes.hpp).
//
// Ownership   shares the envelopes with the mailbox, which needs them for just as long.
// Threads     a plain value.
#pragma once

#include "base/ring.hpp"
#include "broker/messages.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

namespace posthorn {

class counted_copies {
public:
  void add(const publish_batch& batch) {
    auto& from = nodes_[batch.count.node];
    if (batch.count.incarnation < from.count.incarnation) return;
    if (batch.count.incarnation != from.count.incarnation) from = {};
    from.count = batch.count;
    if (!batch.messages.empty()) {
      from.handle = batch.from;
      from.by = batch.by;
      from.as = batch.messages.front().from;
    }
    for (const auto& one : batch.messages) {
      const auto index = index_of(from.open, one.number);
      if (index == from.open.size()) {
        from.open.push_back({one.number, one.message});
      } else if (from.open[index].number != one.number) {
        from.open.insert(index, {one.number, one.message});
      } else {
        from.open[index].message = one.message;
      }
    }
    drop(from.open, 0, batch.count.heard);
  }

  void settle(node_number node, std::span<const settlement> answers) {
    auto& open = nodes_[node].open;
    for (const auto& run : answers) drop(open, run.first, run.last);
  }

  // Returns the open publishes as their nodes would send them again.
  [[nodiscard]] std::vector<publish_batch> batches() const {
    std::vector<publish_batch> out;
    for (const auto& [node, from] : nodes_) {
      if (from.open.empty()) continue;
      auto& batch = out.emplace_back(publish_batch{from.handle, from.by, {}, from.count});
      for (std::size_t i = 0; i < from.open.size(); ++i) {
        if (const auto& one = from.open[i]; one.message)
          batch.messages.push_back({one.message, from.as, one.number});
      }
    }
    return out;
  }

private:
  struct copy {
    std::uint64_t number = 0;
    envelope_ptr message;  // null if it is answered, and an earlier one is not
  };
  struct sender {
    connection_actor handle;
    connection_id by{};
    publisher_id as{};
    publish_count count{};
    ring<copy> open;  // sorted by number
  };

  // The position of the first copy whose number is not below this one.
  static std::size_t index_of(const ring<copy>& open, std::uint64_t number) noexcept {
    if (open.empty() || open.back().number < number) return open.size();
    std::size_t first = 0;
    for (auto end = open.size(); first < end;) {
      const auto middle = first + (end - first) / 2;
      if (open[middle].number < number) {
        first = middle + 1;
      } else {
        end = middle;
      }
    }
    return first;
  }

  static void drop(ring<copy>& open, std::uint64_t first, std::uint64_t last) {
    for (auto i = index_of(open, first); i < open.size() && open[i].number <= last; ++i)
      open[i].message.reset();
    while (!open.empty() && !open.front().message) open.pop_front();
  }

  std::map<node_number, sender> nodes_;
};

}  // namespace posthorn
