// Removes records from a partition: by retention, by compaction, and on request.
//
// Threads   the actor's. The steps of a compaction run on a reader thread, and one partition of a node compacts at a time.
#pragma once

#include "broker/kafka/partition_call.hpp"
#include "broker/kafka/partition_context.hpp"
#include "mailbox/kafka/log_change.hpp"

namespace posthorn::kafka {

class partition_cleaner {
public:
  explicit partition_cleaner(partition_context& of) noexcept : of_{of} {}

  void add(partition_call_ptr deletion) { deletions_.push_back(std::move(deletion)); }
  // The log or its settings have changed.
  void check_soon();
  // By the node's clock for durations.
  [[nodiscard]] std::int64_t next_check() const noexcept { return next_check_; }
  [[nodiscard]] std::int64_t closed_below() const noexcept { return closed_below_; }

  // Adds whatever frees space, which a full disk takes too. Records from `needed_from` on go only on request.
  void add_removals(log_change& change, std::int64_t needed_from);
  // Starts a compaction if one is due. Call it between two writes.
  void start_compaction(std::int64_t needed_from);
  void add_compacted(log_change& change);
  void on_answered(bool is_written);

private:
  struct running_compaction {
    compaction work;
    std::shared_ptr<void> reservation;
  };

  void run_step();
  void end_compaction(bool has_failed);

  partition_context& of_;
  std::vector<partition_call_ptr> deletions_, deletions_in_write_;
  std::int64_t next_check_ = 0, no_compaction_before_ = 0;
  bool looks_for_compaction_ = false;

  std::shared_ptr<running_compaction> running_;
  std::int64_t closed_below_ = 0;
  std::optional<compaction_output> output_;
  bool is_output_in_write_ = false;
};

}  // namespace posthorn::kafka
