// Reads the committed batches of a partition: the latest from memory, and the others on a reader thread.
//
// Threads   the actor's.
#pragma once

#include "broker/kafka/partition_context.hpp"

#include <deque>
#include <optional>
#include <vector>

namespace posthorn::kafka {

class log_reads {
public:
  using outcome = result<std::vector<log_batch>>;
  using handler = std::function<void(outcome)>;

  explicit log_reads(partition_context& of) noexcept : of_{of} {}
  ~log_reads() { of_.node.forget_share(counted_); }
  log_reads(const log_reads&) = delete;
  log_reads& operator=(const log_reads&) = delete;

  // `wanted` names no segment and no end. `then` may run within the call. It gets no batch if the log has none that
  // meets the conditions.
  void read(segment_read wanted, handler then);
  // This read ends at the stable offset. While `then` runs, the log has the aborted ranges of its batches.
  void read_stable(const segment_read& wanted, handler then);

  // The journal has this write, and may unlink files before it answers.
  void on_submitted(const log_write& write) noexcept { is_dropping_ = !write.dropped.empty(); }
  // The log has applied the write, which appended these batches. Null if it was not written.
  void on_answered(const std::vector<log_batch>* appended);
  // Frees batches that are too old or take too much memory.
  void trim();
  [[nodiscard]] std::size_t resident_size() const noexcept { return recent_size_; }

private:
  [[nodiscard]] std::vector<log_batch> read_recent(const segment_read& wanted) const;
  void on_read(segment_read wanted, outcome found, handler then);

  partition_context& of_;
  std::deque<log_batch> recent_;  // Consecutive, up to the end of the log.
  std::size_t recent_size_ = 0;
  std::int64_t counted_ = 0;  // This partition's part of the node's resident bytes.
  std::optional<std::int64_t> last_read_at_;
  bool is_dropping_ = false;
  std::vector<std::pair<segment_read, handler>> postponed_;
  std::optional<segment_name> damaged_;
};

}  // namespace posthorn::kafka
