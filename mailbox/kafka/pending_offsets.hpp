// The offsets that wait for the outcome of their transactions, in all groups of one coordinator. Every change also
// goes into `changes`, for the store.
//
// The later request sets the offset of a group in a partition, even if it takes effect first.
#pragma once

#include "mailbox/kafka/transaction_records.hpp"

#include <set>
#include <tuple>

namespace posthorn::kafka {

class pending_offsets {
public:
  // Numbers grow in the order of the requests.
  void restore(std::uint64_t number, pending_offset offset);
  // Returns false, and changes nothing, if `size` would grow by more than `growth_max`.
  [[nodiscard]] bool add(pending_offset offset, std::size_t growth_max, group_records& changes);
  // Call this when the partition gets an offset outside of a transaction.
  void supersede(const std::string& group, const std::string& topic, std::int32_t partition,
                 group_records& changes);
  // Removes the producer's offsets, and returns them if it `commits`.
  [[nodiscard]] std::vector<pending_offset> end(std::int64_t producer, bool commits, group_records& changes);

  [[nodiscard]] bool contains(const std::string& group) const;
  [[nodiscard]] bool contains(const std::string& group, const std::string& topic,
                              std::int32_t partition) const;
  // Sets error 88 for the partitions that have a pending offset. With `adds_missing`, it also adds those not listed.
  void mark_unstable(const std::string& group, std::vector<topic_offsets>& offsets, bool adds_missing) const;
  // Estimates the memory that the offsets take now or after their commit.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }

private:
  using partition_key = std::tuple<std::string, std::string, std::int32_t>;  // Group, topic and partition.

  // Returns a copy, so that the caller can remove them.
  [[nodiscard]] std::set<std::uint64_t> numbers_at(const partition_key& partition) const;
  pending_offset remove(std::uint64_t number, group_records& changes);

  std::map<std::uint64_t, pending_offset> all_;
  std::map<partition_key, std::set<std::uint64_t>> by_partition_;
  std::set<std::pair<std::int64_t, std::uint64_t>> by_producer_;
  std::uint64_t last_number_ = 0;
  std::size_t size_ = 0;
};

}  // namespace posthorn::kafka
