// Requests to the actor of a partition. Only a leader with a lease reports offsets.
//
// Threads   any.
#pragma once

#include "mailbox/kafka/error_code.hpp"
#include "mailbox/kafka/log_write.hpp"
#include "mailbox/kafka/transaction_steps.hpp"
#include "mailbox/routing/topology.hpp"

#include <functional>
#include <memory>
#include <variant>
#include <vector>

namespace posthorn::kafka {

// Answers with `offset` and `start` when the batch is durable. Appends take effect in the order of the calls.
// `not_enough_replicas`: the disk is full, or an unknown producer has to retry.
// Only `request_timed_out` means that the batch may have been written.
struct append_batch {
  envelope_ptr batch;      // From `check_batch`.
  std::int64_t owner = 0;  // From `transaction_owner`, if the batch is transactional.
};

// Answers with `batches`, `start`, `stable` and `end`, without waiting for new records.
struct fetch_batches {
  std::int64_t offset = 0;
  std::uint64_t size_max = 0;
  bool first_may_exceed = true;  // Otherwise, a first batch above `size_max` is left out.
  std::int32_t current_epoch = -1;
  // If it still lives, this is called once, on any thread, when the log grows beyond the answer's `end` or the
  // partition stops running here. That may happen before the answer.
  std::weak_ptr<const std::function<void()>> on_growth{};
  bool is_browsing = false;   // The records do not count as delivered.
  bool is_committed = false;  // The batches end at `stable`, and the answer lists their `aborted` ranges.
};

// Answers with `offset`, `timestamp`, `epoch`, `start`, `stable` and `end`.
struct find_offset {
  static constexpr std::int64_t latest = -1, earliest = -2, highest_timestamp = -3;

  std::int64_t timestamp = latest;
  std::int32_t current_epoch = -1;
  bool is_committed = false;  // The search ends at `stable`.
};

// Answers with `start`, `end`, and as `timestamp` the date at which the first record from this offset on arrived.
struct find_arrival {
  std::int64_t offset = 0;
  // If not 0, the answer's `offset` is corrected for the records lost after this date. It is not sent to other nodes.
  std::int64_t committed_at = 0;
};

// Answers with the highest `epoch` up to this one, and the `offset` at which it ended.
struct find_epoch_end {
  std::int32_t epoch = 0;
  std::int32_t current_epoch = -1;
};

// Answers with the new `start` when that is durable. -1 means the end of the log.
struct delete_before {
  std::int64_t offset = -1;
};

// Answers with `producers`.
struct list_producers {};

using partition_request = std::variant<append_batch, fetch_batches, find_offset, find_arrival, find_epoch_end,
                                       delete_before, list_producers>;

struct partition_answer {
  error_code error = error_code::none;
  std::int64_t offset = -1, timestamp = -1;
  std::int64_t start = -1, end = -1;
  std::int32_t epoch = -1;
  std::vector<log_batch> batches{};
  std::int64_t stable = -1;  // The last stable offset: no record below it belongs to an open transaction.
  std::vector<aborted_range> aborted{};  // They are sorted by their first offsets.
  std::vector<producer_description> producers{};
};

// Calls `then` exactly once, on any thread and perhaps before it returns. The error is `not_leader` if the partition
// does not run on this node. The caller limits its open calls, and keeps its own deadline.
void call_partition(const queue_definition& partition, partition_request request,
                    std::function<void(partition_answer)> then);

}  // namespace posthorn::kafka
