// Builds the next write of a partition: appends, steps of transactions, retention and the output of a compaction.
//
// Ownership   It refers to its log, which must not change until it has applied this or this is dropped.
// Threads     a plain value.
#pragma once

#include "mailbox/kafka/compaction.hpp"
#include "mailbox/kafka/partition_log.hpp"

namespace posthorn::kafka {

class log_change {
public:
  static constexpr std::size_t producers_max = 10'000;
  static constexpr std::int64_t producer_lifetime = topic_settings::day;
  static constexpr std::size_t open_transactions_max = 1000, aborted_ranges_max = 250'000;

  // A running compaction reads the segments up to `closed_below`, so they take no more batches.
  // Appended batches are encrypted with `key`, unless it is null.
  log_change(const partition_log& log, const topic_settings& settings, std::int64_t now,
             std::int64_t closed_below = 0, data_key_ptr key = {});

  // Begins a leader epoch if a restore, recovery or promotion has left a stream gap in the mailbox's sequences.
  void follow_gap(sequence used, std::int64_t date);
  // Records that everything after the end may have been lost, so open transactions become suspect.
  // A change begins at most one epoch.
  void begin_epoch(std::int64_t date);
  [[nodiscard]] bool begins_epoch() const noexcept { return state_.epoch() != log_.state().epoch(); }

  // Returns true if this idempotent producer has certainly never written to the partition.
  [[nodiscard]] bool is_new_producer(std::int64_t id) const;
  // `batch` was checked, and `owner` is its `transaction_owner`. The outcome holds only if this change is written.
  [[nodiscard]] append_outcome append(envelope_ptr batch, bool is_from_node = false, std::int64_t owner = 0);
  // A marker gets `date` as its timestamp. The reply holds only if this change is written.
  [[nodiscard]] step_reply take(const step_request& request, std::int64_t date);

  // Moves the start up to an offset within the committed log. `retain` then frees the space.
  void delete_before(std::int64_t offset);
  // Drops deleted and expired segments. No record from `needed_from` or the stable offset on expires.
  // The age of a record does not count the `stops`.
  // Call it at most once, before any append, and not while a compaction runs.
  void retain(std::int64_t needed_from, const downtime& stops = {});
  void forget_producers();
  // Erases old entries of ended transactions, and the ranges whose batches have left the log.
  void forget_transactions();

  void add(compaction_output output);
  // Drops the output of an interrupted compaction.
  void drop_unfinished_segment();

  [[nodiscard]] bool empty() const;
  [[nodiscard]] std::int64_t end() const noexcept { return end_; }
  [[nodiscard]] std::uint64_t appended_size() const noexcept { return appended_size_; }
  [[nodiscard]] std::int64_t marker_count() const noexcept { return marker_count_; }
  // Its `partition` is not set.
  [[nodiscard]] const log_write& write() const noexcept { return write_; }
  // The appended batches, before any encryption.
  [[nodiscard]] const std::vector<log_batch>& appended() const noexcept { return appended_; }
  [[nodiscard]] partition_records records() const;

private:
  friend class partition_log;

  [[nodiscard]] const producer_state* find_producer(std::int64_t id) const;
  [[nodiscard]] const participant_entry* find_transaction(std::int64_t producer) const;
  // Returns the answer to a producer's batch that must not be appended.
  [[nodiscard]] std::optional<append_outcome> check_producer(const batch_header& header,
                                                             std::int64_t owner) const;
  void note_producer(const batch_header& header);
  // Appends the batch, and returns its offset.
  std::int64_t place(envelope_ptr batch, bool is_from_node);

  const partition_log& log_;
  topic_settings settings_;
  std::int64_t now_, arrival_, end_;
  log_state state_;
  std::optional<segment_summary> open_segment_;
  std::map<std::int64_t, std::optional<producer_state>> producers_;        // Changed or forgotten.
  std::map<std::int64_t, std::optional<participant_entry>> transactions_;  // Changed or forgotten.
  std::vector<aborted_range> aborted_;
  std::vector<std::int64_t> forgotten_markers_;
  std::size_t open_count_ = log_.transactions().open().size();
  std::int64_t marker_count_ = 0;
  std::optional<encryptor> cipher_;
  log_write write_;
  std::vector<log_batch> appended_;
  std::uint64_t appended_size_ = 0;
};

}  // namespace posthorn::kafka
