// What a partition writes to its segment files, and reads back.
//
// The partition's leader decides the segment and the position of every batch, also when it compacts. So the files
// are the same on every replica, and the store need not understand a batch.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <compare>
#include <cstdint>
#include <vector>

namespace posthorn::kafka {

// A record batch in a log. Its bytes are as they came, so a reader fills in the base offset and the leader epoch.
struct log_batch {
  std::int64_t offset = 0, next_offset = 0;
  std::int64_t arrived_at = 0;  // In milliseconds since 1970. It never decreases within a log.
  std::int64_t timestamp_max = -1;
  std::int32_t epoch = 0;
  bool is_from_node = false;  // The node made it from AMQP messages.
  envelope_ptr bytes{};       // Only the body counts.
};

// The bytes before each batch in a file: the header of a store record, and the fields above.
inline constexpr std::uint64_t log_batch_overhead = 56;

[[nodiscard]] inline std::uint64_t stored_size(const log_batch& batch) noexcept {
  return log_batch_overhead + batch.bytes->body().size();
}

// A partition never uses a name again after the segment was dropped.
struct segment_name {
  std::int64_t base = 0;         // No batch in it has a lower offset.
  std::uint64_t generation = 0;  // 0 unless compaction wrote it.

  friend auto operator<=>(const segment_name&, const segment_name&) = default;
};

struct segment_summary {
  segment_name name{};
  std::uint64_t size = 0;  // Of the file, in bytes.
  std::int64_t next_offset = 0;
  std::int64_t first_arrival = 0, last_arrival = 0;
  std::int64_t timestamp_max = -1;

  void add(const log_batch& batch) noexcept {
    if (size == 0) first_arrival = batch.arrived_at;
    size += stored_size(batch);
    next_offset = batch.next_offset;
    last_arrival = batch.arrived_at;
    if (batch.timestamp_max > timestamp_max) timestamp_max = batch.timestamp_max;
  }

  friend bool operator==(const segment_summary&, const segment_summary&) = default;
};

// Position 0 creates the segment. An append at any position but the segment's end is a replay, and does nothing.
struct segment_append {
  segment_name segment{};
  std::uint64_t position = 0;
  log_batch batch{};
};

// First the appends take effect, then the drops.
struct log_write {
  mailbox_id partition{};
  std::vector<segment_append> appends{};
  std::vector<segment_name> dropped{};
};

// Asks for the first batch of a segment that meets all three conditions, and for those that follow it.
struct segment_read {
  segment_name segment{};
  std::int64_t offset = 0;              // Its `next_offset` is greater than this.
  std::int64_t timestamp = INT64_MIN;   // Its `timestamp_max` is at least this.
  std::int64_t arrived_at = INT64_MIN;  // Its `arrived_at` is at least this.
  std::uint64_t end = UINT64_MAX;       // Nothing from this position on is read.
  std::uint64_t size_max = 0;           // For the bodies together. The first batch may exceed it.
};

}  // namespace posthorn::kafka
