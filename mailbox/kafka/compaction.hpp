// One compaction of a partition, in small steps. It first maps the new keys to their last offsets. Then it rewrites the
// closed segments without the records that those replace, and joins small segments.
//
// The oldest segments are replaced first, so a tombstone never disappears before the values of its key.
// Aborted batches and markers replace no record and are dropped. For the same reason, no batch outlives its abort marker.
//
// Threads   a plain value that does not refer to its log, so its steps may run on another thread.
#pragma once

#include "base/cipher.hpp"
#include "base/downtime.hpp"
#include "mailbox/kafka/partition_log.hpp"

#include <functional>
#include <optional>
#include <vector>

namespace posthorn::kafka {

// Returns true if the last segment of a log takes no more batches.
[[nodiscard]] bool is_closed_segment(const segment_summary& last, const topic_settings& settings,
                                     std::int64_t now) noexcept;

// It has to be written before the next step.
struct compaction_output {
  struct summary {
    std::int64_t compacted_below = 0, tombstones_expired_below = 0;
    bool has_new_tombstones = false;
  };

  std::vector<segment_append> appends{};
  std::vector<segment_name> replaced{};  // If there are any, the new segment is finished.
  std::optional<summary> finished{};     // Set by the last step.
};

class compaction {
public:
  using reader = std::function<result<std::vector<log_batch>>(const segment_read&)>;
  using key_source = std::function<data_key_ptr()>;

  static constexpr std::size_t keys_max = 2'000'000;  // Their map takes 64 MB.

  // Returns nullopt if no compaction is due. Records from `needed_from` or the stable offset on stay as they are.
  [[nodiscard]] static std::optional<compaction> plan(const partition_log& log,
                                                      const topic_settings& settings, std::int64_t now,
                                                      std::int64_t needed_from,
                                                      std::size_t key_limit = keys_max,
                                                      const downtime& stops = {});

  // The end of the segments that it may read.
  [[nodiscard]] std::int64_t closed_below() const noexcept { return closed_below_; }
  // Reads about a megabyte. After an error, the compaction is over.
  // `read` returns decrypted batches. Unless `current_key` returns null, all output is encrypted anew.
  [[nodiscard]] result<compaction_output> step(const reader& read, const key_source& current_key);

private:
  struct key_slot {
    std::uint64_t low = 0, high = 0;  // The hash of the key.
    std::int64_t offset = -1;         // -1 if the slot is free.
  };

  [[nodiscard]] key_slot& slot_of(std::string_view key);
  [[nodiscard]] std::vector<aborted_range> aborted_in(const std::vector<log_batch>& batches) const;
  void skip_hidden(log_batch batch, std::optional<encryptor>& cipher, compaction_output& out);
  void write(log_batch batch, std::optional<encryptor>& cipher, compaction_output& out);
  void map_keys(const log_batch& batch, record_reader& records);
  void rewrite(log_batch batch, record_reader& records, std::optional<encryptor>& cipher,
               compaction_output& out);
  [[nodiscard]] bool keeps(std::int64_t offset, const record_view& record);
  void end_mapping();
  void end_input(compaction_output& out);

  std::vector<segment_summary> inputs_;
  std::vector<aborted_range> aborted_;
  std::int64_t closed_below_ = 0, segment_size_max_ = 0;
  compaction_output::summary summary_;

  bool is_mapping_ = true;
  std::size_t input_ = 0;
  std::int64_t next_ = 0;  // The next offset to read.

  std::vector<key_slot> slots_;
  std::size_t free_keys_ = 0;

  segment_summary output_;
  std::vector<segment_name> replaced_;
};

}  // namespace posthorn::kafka
