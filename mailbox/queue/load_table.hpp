// The load series of a node's queues, within a memory limit. At the limit it drops the series of the least
// busy queues, until a tenth of the limit is free.
//
// Threads   a plain value.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/load_series.hpp"

#include <cstddef>
#include <cstdint>
#include <unordered_map>

namespace posthorn {

class load_table {
public:
  explicit load_table(std::size_t size_max) : size_max_{size_max} {}

  // Each round calls `add` or `keep` for every queue that exists, and then `end_round`.
  // If the queue has no series, it begins with `start`.
  void add(mailbox_id queue, std::int64_t tick, const load_sample& sample, const load_series& start);
  // Nothing has happened in the queue, and it has this depth on this node.
  void keep(mailbox_id queue, std::int64_t tick, std::uint64_t depth);
  // Drops the series of deleted queues, and of those that have been idle for a day.
  void end_round(std::int64_t tick);

  // Adds a saved series before the first round.
  void restore(mailbox_id queue, load_series series);

  // Returns null if the queue has no series.
  [[nodiscard]] const load_series* find(mailbox_id queue) const;
  [[nodiscard]] std::size_t count() const noexcept { return entries_.size(); }
  // In bytes.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] std::size_t size_max() const noexcept { return size_max_; }
  // The number of series that were dropped at the limit.
  [[nodiscard]] std::uint64_t dropped_count() const noexcept { return dropped_count_; }

private:
  struct entry {
    load_series series;
    double traffic = 0;  // a moving average of the messages per tick
    bool exists = true;  // its queue was seen in this round
  };
  // An entry, with an estimate for the hash table and the allocator.
  static constexpr std::size_t entry_size = sizeof(entry) + 96;

  void extend(entry& to, std::int64_t tick, const load_sample& sample);
  void drop_least_busy();

  std::size_t size_max_, size_ = 0;
  std::uint64_t dropped_count_ = 0;
  std::unordered_map<std::uint64_t, entry> entries_;  // by mailbox id
};

}  // namespace posthorn
