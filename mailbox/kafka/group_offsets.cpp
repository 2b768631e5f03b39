#include "mailbox/kafka/group_offsets.hpp"

#include <algorithm>

namespace posthorn::kafka {

namespace {

std::size_t committed_offset_size(const std::string& topic, const partition_offset* offset) noexcept {
  constexpr std::size_t overhead = 176;
  return offset != nullptr ? overhead + topic.size() + offset->metadata.size() : 0;
}

}  // namespace

bool group_offsets::commit(const std::string& topic, const topic_id& id, const partition_offset& offset,
                           std::size_t size_max, group_records& changes) {
  const auto before = committed_offset_size(topic, find(topic, offset.partition));
  const auto after = committed_offset_size(topic, &offset);
  if (after > before && size_ + (after - before) > size_max) return false;
  put(topic, id, offset);
  changes[offset_record_key(group_, id, offset.partition)] = offset_record_value(topic, offset);
  return true;
}

void group_offsets::put(const std::string& topic, const topic_id& id, const partition_offset& offset) {
  size_ -= committed_offset_size(topic, find(topic, offset.partition));
  size_ += committed_offset_size(topic, &offset);
  auto& kept = offsets_[{topic, offset.partition}] = {id, offset};
  kept.value.metadata.shrink_to_fit();
}

group_offsets::entries::iterator group_offsets::erase(entries::iterator found, group_records& changes) {
  const auto& [topic, partition] = found->first;
  size_ -= committed_offset_size(topic, &found->second.value);
  changes[offset_record_key(group_, found->second.id, partition)].clear();
  return offsets_.erase(found);
}

void group_offsets::erase(const std::string& topic, std::int32_t partition, group_records& changes) {
  if (const auto found = offsets_.find({topic, partition}); found != offsets_.end()) erase(found, changes);
}

void group_offsets::erase_all(group_records& changes) {
  while (!offsets_.empty()) erase(offsets_.begin(), changes);
}

void group_offsets::erase_deleted_topics(const group_topic_lookup& find_topic, group_records& changes) {
  for (auto one = offsets_.begin(); one != offsets_.end();) {
    const auto& name = one->first.first;
    const auto* topic = find_topic(name);
    one = topic != nullptr && topic->id == one->second.id ? offsets_.upper_bound({name, INT32_MAX})
                                                          : erase(one, changes);
  }
}

void group_offsets::erase_if_deleted(const std::string& topic, const topic_definition* present,
                                     group_records& changes) {
  auto one = offsets_.lower_bound({topic, 0});
  while (one != offsets_.end() && one->first.first == topic &&
         (present == nullptr || present->id != one->second.id))
    one = erase(one, changes);
}

const partition_offset* group_offsets::find(const std::string& topic, std::int32_t partition) const {
  const auto found = offsets_.find({topic, partition});
  return found != offsets_.end() ? &found->second.value : nullptr;
}

bool group_offsets::has_commit_after(std::int64_t date) const noexcept {
  return std::ranges::any_of(offsets_,
                             [date](const auto& one) { return one.second.value.committed_at > date; });
}

std::vector<topic_offsets> group_offsets::all() const {
  std::vector<topic_offsets> out;
  for (const auto& [key, one] : offsets_) {
    if (out.empty() || out.back().topic != key.first) out.push_back({key.first});
    out.back().partitions.push_back(one.value);
  }
  return out;
}

}  // namespace posthorn::kafka
