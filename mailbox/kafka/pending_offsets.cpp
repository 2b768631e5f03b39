#include "mailbox/kafka/pending_offsets.hpp"

#include <algorithm>

namespace posthorn::kafka {

namespace {

// The commit may have to create the group.
std::size_t pending_offset_size(const pending_offset& offset) noexcept {
  return 704 + 2 * (offset.group.size() + offset.topic.size()) + offset.value.metadata.size();
}

auto partition_of_pending(const pending_offset& offset) {
  return std::tuple{offset.group, offset.topic, offset.value.partition};
}

partition_offset unstable_offset(std::int32_t partition) {
  return {.partition = partition, .error = error_code::unstable_offset_commit};
}

}  // namespace

void pending_offsets::restore(std::uint64_t number, pending_offset offset) {
  last_number_ = std::max(last_number_, number);
  size_ += pending_offset_size(offset);
  by_partition_[partition_of_pending(offset)].insert(number);
  by_producer_.emplace(offset.producer, number);
  all_.emplace(number, std::move(offset));
}

bool pending_offsets::add(pending_offset offset, std::size_t growth_max, group_records& changes) {
  if (pending_offset_size(offset) > growth_max) return false;
  for (const auto number : numbers_at(partition_of_pending(offset))) {
    if (by_producer_.contains({offset.producer, number})) remove(number, changes);
  }
  changes[numbered_record_key(pending_offset_key_prefix, last_number_ + 1)] = pending_offset_value(offset);
  restore(last_number_ + 1, std::move(offset));
  return true;
}

void pending_offsets::supersede(const std::string& group, const std::string& topic, std::int32_t partition,
                                group_records& changes) {
  if (all_.empty()) return;
  for (const auto number : numbers_at({group, topic, partition})) remove(number, changes);
}

std::vector<pending_offset> pending_offsets::end(std::int64_t producer, bool commits,
                                                 group_records& changes) {
  std::vector<pending_offset> out;
  for (;;) {
    const auto next = by_producer_.lower_bound({producer, 0});
    if (next == by_producer_.end() || next->first != producer) return out;
    const auto number = next->second;
    auto offset = remove(number, changes);
    if (!commits) continue;
    for (const auto other : numbers_at(partition_of_pending(offset))) {
      if (other < number) remove(other, changes);
    }
    out.push_back(std::move(offset));
  }
}

pending_offset pending_offsets::remove(std::uint64_t number, group_records& changes) {
  auto offset = std::move(all_.extract(number).mapped());
  const auto partition = by_partition_.find(partition_of_pending(offset));
  partition->second.erase(number);
  if (partition->second.empty()) by_partition_.erase(partition);
  by_producer_.erase({offset.producer, number});
  size_ -= pending_offset_size(offset);
  changes[numbered_record_key(pending_offset_key_prefix, number)].clear();
  return offset;
}

std::set<std::uint64_t> pending_offsets::numbers_at(const partition_key& partition) const {
  const auto found = by_partition_.find(partition);
  return found != by_partition_.end() ? found->second : std::set<std::uint64_t>{};
}

bool pending_offsets::contains(const std::string& group) const {
  const auto first = by_partition_.lower_bound({group, "", 0});
  return first != by_partition_.end() && std::get<0>(first->first) == group;
}

bool pending_offsets::contains(const std::string& group, const std::string& topic,
                               std::int32_t partition) const {
  return by_partition_.contains({group, topic, partition});
}

void pending_offsets::mark_unstable(const std::string& group, std::vector<topic_offsets>& offsets,
                                    bool adds_missing) const {
  std::map<std::string, std::set<std::int32_t>> missing;
  for (auto one = by_partition_.lower_bound({group, "", 0}); one != by_partition_.end(); ++one) {
    const auto& [of, topic, partition] = one->first;
    if (of != group) break;
    missing[topic].insert(partition);
  }
  const auto add_missing = [&missing](topic_offsets& to) {
    for (const auto partition : std::exchange(missing[to.topic], {}))
      to.partitions.push_back(unstable_offset(partition));
  };
  for (auto& topic : offsets) {
    const auto found = missing.find(topic.topic);
    if (found == missing.end()) continue;
    for (auto& one : topic.partitions) {
      if (found->second.erase(one.partition) != 0) one = unstable_offset(one.partition);
    }
    if (adds_missing) add_missing(topic);
  }
  for (const auto& [topic, partitions] : missing) {
    if (adds_missing && !partitions.empty()) add_missing(offsets.emplace_back(topic_offsets{topic}));
  }
}

}  // namespace posthorn::kafka
