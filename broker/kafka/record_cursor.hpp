// Reads the committed records of a partition in order, as messages, for one AMQP consumer or one feed. A reader thread
// decodes them, up to 1,000 or 1 MiB at a time.
//
// Threads   the actor's.
#pragma once

#include "broker/kafka/log_reads.hpp"
#include "mailbox/kafka/record_message.hpp"
#include "mailbox/routing/stream_arguments.hpp"

#include <deque>
#include <memory>

namespace posthorn::kafka {

class record_cursor : public std::enable_shared_from_this<record_cursor> {
public:
  struct entry {
    std::int64_t offset = 0;
    envelope_ptr message;
  };

  // A time in `start` is by the node's clock for durations.
  record_cursor(partition_context& of, log_reads& reads, const stream_start& start,
                std::optional<feed_marks> feed = {});

  // Reads on in the background if no record is ready.
  void fill();
  [[nodiscard]] const std::deque<entry>& ready() const noexcept { return ready_; }
  // After `fill`, returns true if the cursor has passed every record.
  [[nodiscard]] bool is_at_end() const noexcept { return ready_.empty() && !is_busy_; }
  // Drops the records before this offset.
  void skip_to(std::int64_t offset);
  // Does nothing unless the cursor waits beyond the end of the log.
  void rewind_to_end();

  // The position is not final while the cursor searches for its start.
  [[nodiscard]] bool is_searching() const noexcept { return arrived_from_.has_value() || seeks_last_; }
  [[nodiscard]] std::int64_t position() const noexcept {
    return ready_.empty() ? next_ : ready_.front().offset;
  }
  [[nodiscard]] stream_figures::reader figures(consumer_id id) const noexcept;
  // Returns why the last read failed, once. The cursor reads nothing until then.
  [[nodiscard]] std::optional<error> take_failure() { return std::exchange(failed_, std::nullopt); }

private:
  // This moves to a reader thread and back.
  struct decoder {
    std::string topic;
    std::optional<feed_marks> feed;
    std::deque<log_batch> batches{};
    std::vector<aborted_range> aborted{};
    std::optional<record_reader> records{};  // Of the first batch.
    std::int64_t next = 0;

    [[nodiscard]] result<std::deque<entry>> decode();
  };

  void read();
  void on_read(log_reads::outcome found);
  // Returns true if the last committed record may precede the batch that was found.
  [[nodiscard]] bool steps_back_over(const log_batch& batch) const;
  void decode();

  partition_context& of_;
  log_reads& reads_;
  std::int64_t next_ = 0;  // The offset behind the records that are ready.
  std::optional<std::int64_t> arrived_from_;
  std::deque<entry> ready_;
  std::shared_ptr<decoder> decoder_;
  bool is_busy_ = false, seeks_last_ = false;
  std::optional<error> failed_;
};

}  // namespace posthorn::kafka
