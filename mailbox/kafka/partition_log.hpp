// The committed state of a partition: its segments, offsets, leader epochs, producers and transactions.
// It holds no batch.
//
// Only `apply` changes it, after the journal has written a `log_change`. A change that is not written is dropped.
//
// Invariants
//   P1  Appended batches get consecutive offsets, and the end never goes back.
//   P2  Segments do not overlap. Only compaction leaves holes, and none at the end.
//   P3  At most one segment has a generation above `log_state::generation`. It is unfinished, and nobody reads it.
//   P4  The stable offset never goes back. No record between the start and it belongs to an open transaction.
//   P5  Every aborted batch from the start on is in a range whose marker is not below `intact_from`.
//
// Threads   a plain value.
#pragma once

#include "mailbox/kafka/aborted_ranges.hpp"
#include "mailbox/kafka/participant_table.hpp"
#include "mailbox/kafka/producer_state.hpp"
#include "mailbox/kafka/stored_numbers.hpp"

#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace posthorn::kafka {

class log_change;

inline constexpr std::string_view log_state_key = "log", producer_key_prefix = "producer/";

struct log_state {
  struct mark {
    std::int64_t offset = 0, value = 0;
    friend bool operator==(const mark&, const mark&) = default;
  };

  std::int64_t start = 0;
  std::int64_t compacted_below = 0;
  std::uint64_t generation = 0;
  std::uint64_t used = 0;  // The mailbox's last sequence, in which a stream gap shows.
  bool has_forgotten_producer = false;
  std::vector<mark> epochs{};      // The first offset of each leader epoch after epoch 0.
  std::vector<mark> tombstones{};  // When the tombstones below each offset were first compacted.

  [[nodiscard]] std::int32_t epoch() const noexcept {
    return epochs.empty() ? 0 : static_cast<std::int32_t>(epochs.back().value);
  }
  [[nodiscard]] std::string stored() const;
  [[nodiscard]] static std::optional<log_state> read(std::string_view stored);

  friend bool operator==(const log_state&, const log_state&) = default;
};

class partition_log {
public:
  using segment_map = std::map<std::int64_t, segment_summary>;  // By base offset.

  [[nodiscard]] static result<partition_log> read(const partition_records& records,
                                                  std::span<const segment_summary> segments);
  void apply(const log_change& change);

  [[nodiscard]] const log_state& state() const noexcept { return state_; }
  [[nodiscard]] const segment_map& segments() const noexcept { return segments_; }
  [[nodiscard]] std::int64_t start() const noexcept { return state_.start; }
  [[nodiscard]] std::int64_t end() const noexcept;
  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  [[nodiscard]] bool has(const segment_name& name) const noexcept;
  [[nodiscard]] bool has_unfinished_segment() const noexcept { return unfinished_.has_value(); }

  // Neither deletion nor compaction has removed anything from this offset on.
  [[nodiscard]] std::int64_t intact_from() const noexcept;
  // Returns the last stable offset, at which readers of committed records stop.
  [[nodiscard]] std::int64_t stable() const noexcept;
  // Returns the ranges that overlap these offsets or batches, sorted by their first offsets.
  [[nodiscard]] std::vector<aborted_range> aborted(std::int64_t from, std::int64_t below) const;
  [[nodiscard]] std::vector<aborted_range> aborted(std::span<const log_batch> batches) const;
  [[nodiscard]] const participant_table& transactions() const noexcept { return transactions_; }
  // Their `seen_at` is in the time of arrivals.
  [[nodiscard]] std::vector<producer_description> describe_producers() const;

  // Returns reads of the first segment that may have a batch like `wanted`, and of those needed to fill its size.
  [[nodiscard]] std::vector<segment_read> plan(const segment_read& wanted) const;

  [[nodiscard]] std::int32_t epoch_at(std::int64_t offset) const noexcept;
  // Returns the highest epoch up to this one, and its end. Both are -1 for an epoch that has not begun.
  [[nodiscard]] std::pair<std::int32_t, std::int64_t> end_of_epoch(std::int32_t epoch) const noexcept;
  // Compares the epoch that a client assumes with the current one. A negative one always passes.
  [[nodiscard]] error_code check_epoch(std::int32_t assumed) const noexcept;

private:
  friend class log_change;

  [[nodiscard]] result<void> read_record(std::string_view key, std::string_view value);
  void find_uncompacted();
  void set_producer(std::int64_t id, const std::optional<producer_state>& state);

  log_state state_;
  segment_map segments_;
  std::uint64_t size_ = 0;  // Includes the unfinished segment.
  std::optional<segment_summary> unfinished_;
  std::map<std::int64_t, producer_state> producers_;
  std::set<std::pair<std::int64_t, std::int64_t>> producers_by_age_;  // `seen_at` and id.
  participant_table transactions_;
  aborted_ranges aborted_;  // Those with a marker below `intact_from` only wait to be erased.
  std::int64_t uncompacted_from_ = 0;
};

}  // namespace posthorn::kafka
