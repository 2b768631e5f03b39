// The data that a replica keeps when it begins a copy, and how the leader finds what it need not send.
//
// Only committed data reaches a replica's tables, and a stream's message or a segment's byte never changes. So
// the replica has the same content as the leader wherever both have any. Checksums confirm that for whole
// segments, and for the last message of each run of consecutive sequences.
//
// Threads   the committer's.
#pragma once

#include "persist/replicas/replica_transaction.hpp"
#include "persist/replicas/replica_view.hpp"
#include "persist/segments/segment_files.hpp"
#include "persist/segments/segment_scan.hpp"

#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace posthorn {

struct segment_place {
  kafka::segment_name name{};
  std::uint64_t position = 0;

  friend auto operator<=>(const segment_place&, const segment_place&) = default;
};

// Reads all segments of a damaged replica, and finds those that it can keep.
class segment_audit {
public:
  // Reads a few MiB. Returns false when it has read everything.
  [[nodiscard]] bool step(const store_snapshot& from, group_id group);
  [[nodiscard]] bool is_intact(const segment_id& id) const { return intact_.contains(id); }

private:
  segment_id next_;
  segment_state progress_;
  std::set<segment_id> intact_;
};

// Erases a group except for its streams and segments, and describes these for `kept_content`. With an `audit`,
// only its intact segments stay. The description is empty if nothing stays.
[[nodiscard]] result<std::string> clear_for_copy(replica_transaction& txn, const store_snapshot& before,
                                                 group_id group, const segment_audit* audit);

// A view of another node's description. It accepts any bytes.
class kept_content {
public:
  explicit kept_content(std::string_view description = {}) noexcept : description_{description} {}

  // Returns the first run of messages from `from` on that both nodes have.
  [[nodiscard]] result<std::optional<sequence_range>> common_messages(const store_snapshot& own,
                                                                      mailbox_id stream, sequence from) const;
  // Returns the place up to which both nodes have the same, beginning with this segment. The result is
  // nullopt if that is too little to be skipped.
  [[nodiscard]] result<std::optional<segment_place>> common_segments(const store_snapshot& own,
                                                                     mailbox_id partition,
                                                                     segment_state first) const;

private:
  std::string_view description_;
};

// Returns the lowest name after this one.
[[nodiscard]] inline kafka::segment_name name_after(kafka::segment_name name) noexcept {
  return {name.base, name.generation + 1};
}

}  // namespace posthorn
