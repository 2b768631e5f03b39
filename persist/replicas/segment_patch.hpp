// Repairs the damaged records of a replica's segments in place, with bytes from other replicas.
//
// A segment has the same bytes on every replica. The checksum of a record covers its segment and its position.
// So the source may be damaged elsewhere: only records with a valid checksum are written, and nothing is erased.
//
// Threads   the committer's.
#pragma once

#include "persist/replicas/replica_copy.hpp"
#include "persist/replicas/replica_view.hpp"
#include "persist/segments/segment_files.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class segment_patch {
public:
  enum class outcome : std::uint8_t { continues, needs_bytes, intact, unrepairable };

  // Writes what was `received` for the last `needs_bytes`, and then checks a few more MiB of the group.
  [[nodiscard]] outcome step(const store_snapshot& from, segment_files& files, group_id group,
                             std::string_view received);
  // These name the bytes that are needed.
  [[nodiscard]] const segment_id& segment() const noexcept { return segment_; }
  [[nodiscard]] std::uint64_t position() const noexcept { return checked_.size + partial_.size(); }
  // Returns how many responses have failed to repair the current record.
  [[nodiscard]] unsigned failure_count() const noexcept { return failure_count_; }

private:
  [[nodiscard]] result<std::optional<segment_state>> find_segment(const store_snapshot& from, group_id group);
  void move_to(const segment_id& next);
  void write(segment_files& files, std::uint64_t segment_size, std::string_view received);
  [[nodiscard]] outcome check_tables(const store_snapshot& from, group_id group);

  segment_id segment_;
  segment_state checked_;
  std::optional<std::uint64_t> damaged_at_;
  std::string partial_;  // the start of a record that is larger than one response
  unsigned failure_count_ = 0;
  bool has_failed_sync_ = false;
  std::string next_slice_;
  group_digest digest_;
};

// Returns up to 1 MiB of a segment file without checking it, or no bytes if they cannot be read.
[[nodiscard]] std::string read_segment_bytes(const store_snapshot& from, const segment_id& segment,
                                             std::uint64_t position);

}  // namespace posthorn
