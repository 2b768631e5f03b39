// Remembers the leader epochs that partitions have reported. An entry never becomes stale: elections keep the epoch, a
// recovery gives the partition a new mailbox id, and a restore or promotion restarts the node.
//
// Threads   any.
#pragma once

#include "mailbox/message/ids.hpp"

#include <mutex>
#include <optional>
#include <unordered_map>

namespace posthorn::kafka {

class epoch_cache {
public:
  [[nodiscard]] std::optional<std::int32_t> find(mailbox_id partition) const {
    const std::lock_guard guard{mutex_};
    const auto found = epochs_.find(partition.value);
    return found != epochs_.end() ? std::optional{found->second} : std::nullopt;
  }

  void put(mailbox_id partition, std::int32_t epoch) {
    const std::lock_guard guard{mutex_};
    if (epochs_.size() >= size_max) epochs_.clear();  // This drops the entries of deleted partitions.
    epochs_[partition.value] = epoch;
  }

private:
  static constexpr std::size_t size_max = 500'000;

  mutable std::mutex mutex_;
  std::unordered_map<std::uint64_t, std::int32_t> epochs_;
};

}  // namespace posthorn::kafka
