// The committed offsets of one consumer group. Every change also goes into `changes`, for the store.
#pragma once

#include "mailbox/kafka/group_records.hpp"

#include <functional>

namespace posthorn::kafka {

// Returns null if there is no topic of this name.
using group_topic_lookup = std::function<const topic_definition*(std::string_view)>;

class group_offsets {
public:
  explicit group_offsets(std::uint64_t group) noexcept : group_{group} {}

  void restore(const stored_offset& stored) { put(stored.topic, stored.id, stored.value); }
  // Returns false, and changes nothing, if `size` would grow beyond `size_max`. The offsets of an earlier topic of
  // this name must have been erased.
  [[nodiscard]] bool commit(const std::string& topic, const topic_id& id, const partition_offset& offset,
                            std::size_t size_max, group_records& changes);
  void erase(const std::string& topic, std::int32_t partition, group_records& changes);
  void erase_all(group_records& changes);
  // A topic that was created again under the same name counts as deleted.
  void erase_deleted_topics(const group_topic_lookup& find_topic, group_records& changes);
  // The same for one name. `present` is the topic that has this name now, or null.
  void erase_if_deleted(const std::string& topic, const topic_definition* present, group_records& changes);

  // Returns null if nothing was committed.
  [[nodiscard]] const partition_offset* find(const std::string& topic, std::int32_t partition) const;
  [[nodiscard]] std::vector<topic_offsets> all() const;
  [[nodiscard]] bool has_commit_after(std::int64_t date) const noexcept;
  [[nodiscard]] bool is_empty() const noexcept { return offsets_.empty(); }
  // Estimates the memory that the offsets take.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }

private:
  struct entry {
    topic_id id{};
    partition_offset value{};
  };
  using entries = std::map<std::pair<std::string, std::int32_t>, entry>;

  void put(const std::string& topic, const topic_id& id, const partition_offset& offset);
  entries::iterator erase(entries::iterator found, group_records& changes);

  std::uint64_t group_;
  entries offsets_;
  std::size_t size_ = 0;
};

}  // namespace posthorn::kafka
