// The deliveries of a session that the client has not settled, by delivery id.
//
// Threads   a plain value.
// Memory    one entry for each delivery since the oldest unsettled one, as in the channel's ledger.
#pragma once

#include "base/ring.hpp"
#include "gateway/amqp10/flow_control.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

class unsettled_deliveries {
public:
  struct entry {
    std::uint64_t tag = 0;  // the channel's; 0 if the delivery is over
    std::uint32_t handle = 0;
    bool is_enlisted = false;  // A transaction holds its outcome.
    // The client has settled it or detached its link, so a rollback requeues it.
    bool is_forgotten = false;
  };

  explicit unsettled_deliveries(std::uint32_t first_id = 0) noexcept : first_{first_id} {}

  // Returns the id of a new delivery. With the tag 0, it is settled already.
  std::uint32_t add(std::uint64_t tag, std::uint32_t handle) {
    if (tag == 0 && entries_.empty()) return first_++;
    entries_.push_back({tag, handle});
    return last();
  }

  // Calls `visit(id, entry)` for the unsettled deliveries in a range, and removes those for which it returns true. Returns
  // the number of entries examined, which does not depend on how far the range exceeds them.
  template <class Visit>
  std::size_t remove_if(std::uint32_t first_id, std::uint32_t last_id, Visit&& visit) {
    const std::int64_t start = serial_distance(first_, first_id);
    const auto count = static_cast<std::int64_t>(entries_.size());
    const auto from = std::clamp<std::int64_t>(start, 0, count);
    const auto to = std::clamp<std::int64_t>(start + std::int64_t{last_id - first_id} + 1, from, count);
    for (auto index = from; index < to; ++index) {
      auto& one = entries_[static_cast<std::size_t>(index)];
      if (one.tag != 0 && visit(first_ + static_cast<std::uint32_t>(index), one)) one.tag = 0;
    }
    for (; !entries_.empty() && entries_.front().tag == 0; ++first_) entries_.pop_front();
    return static_cast<std::size_t>(to - from);
  }
  template <class Visit>
  std::size_t remove_if(Visit&& visit) {
    return remove_if(first_, last(), visit);
  }

private:
  [[nodiscard]] std::uint32_t last() const noexcept {
    return first_ + static_cast<std::uint32_t>(entries_.size()) - 1;
  }

  ring<entry> entries_;
  std::uint32_t first_;
};

}  // namespace posthorn::amqp10
