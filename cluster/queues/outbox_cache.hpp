// Keeps the messages of one outbox in memory while they flow. Reading a parcel back from the store takes two read
// transactions, which were 60 % of an outbox's time.
//
// Threads   the outbox's.
// Limits    one parcel for each outbox, and 16 MiB for all outboxes of a node. Other messages are only in the store.
#pragma once

#include "mailbox/queue/mailbox.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>
#include <vector>

namespace posthorn::cluster {

class outbox_cache {
public:
  static constexpr std::size_t node_size_max = std::size_t{16} << 20U;

  // All caches of a node count their bytes in `node_size`.
  explicit outbox_cache(std::shared_ptr<std::atomic<std::size_t>> node_size)
      : node_size_{std::move(node_size)} {}
  ~outbox_cache() { clear(); }
  outbox_cache(const outbox_cache&) = delete;
  outbox_cache& operator=(const outbox_cache&) = delete;

  // Does nothing if the message exceeds a limit.
  void add(const loaded_message& one) {
    const auto size = one.message->footprint();
    if (messages_.size() >= load_request::count_most || size_ + size > load_request::size_most ||
        *node_size_ + size > node_size_max)
      return;
    messages_.insert(first_from(one.at), one);
    size_ += size;
    *node_size_ += size;
  }

  void remove(sequence_range range) {
    const auto first = first_from(range.first);
    auto end = first;
    std::size_t size = 0;
    for (; end != messages_.end() && end->at <= range.last; ++end) size += end->message->footprint();
    messages_.erase(first, end);
    size_ -= size;
    *node_size_ -= size;
    if (messages_.empty() && messages_.capacity() > idle_capacity_max) messages_.shrink_to_fit();
  }
  void clear() { remove({{0}, sequence_end}); }

  // Returns the first `count_max` messages of `waiting`, or none if one of them is missing here.
  [[nodiscard]] std::vector<loaded_message> oldest(const sequence_set& waiting, std::size_t count_max) const {
    if (messages_.empty()) return {};
    auto end = messages_.begin();
    for (const auto& range : waiting.ranges()) {
      for (auto at = range.first; at <= range.last && count_max != 0; ++at.value, ++end, --count_max) {
        if (end == messages_.end() || end->at != at) return {};
      }
    }
    return {messages_.begin(), end};
  }

  [[nodiscard]] std::size_t count() const noexcept { return messages_.size(); }
  [[nodiscard]] std::size_t size() const noexcept { return size_; }

private:
  static constexpr std::size_t idle_capacity_max = 32;

  std::vector<loaded_message>::iterator first_from(sequence at) {
    return std::partition_point(messages_.begin(), messages_.end(),
                                [at](const loaded_message& one) { return one.at < at; });
  }

  const std::shared_ptr<std::atomic<std::size_t>> node_size_;
  std::vector<loaded_message> messages_;  // These are ordered by sequence.
  std::size_t size_ = 0;
};

}  // namespace posthorn::cluster
