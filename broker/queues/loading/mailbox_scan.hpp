// Counts the stored messages of a mailbox that is rebuilt while the node runs, a slice at a time.
//
// Other actors go on storing messages in the mailbox meanwhile, and announce them with `arrived` a moment later. A message must
// enter the mailbox once: either the scan counts it, or its announcement does.
//
// Threads   the mailbox's actor.
#pragma once

#include "base/result.hpp"
#include "broker/queues/queue_port.hpp"
#include "mailbox/queue/recovered_mailbox.hpp"
#include "mailbox/queue/sequence_set.hpp"
#include "mailbox/routing/delayed.hpp"

#include <cstdint>
#include <vector>

namespace posthorn {

struct stored_content {
  recovered_mailbox mailbox;
  std::vector<delayed_id> delayed;  // filled only for an exchange that delays
};

// Removes the messages that a scan has already counted from their `arrived` announcements.
class counted_arrivals {
public:
  void filter(queue_port& port, arrived& message);
  // No announcement is outstanding that a scan may have counted.
  [[nodiscard]] bool is_done() const noexcept { return awaited_count_ == 0; }

private:
  friend class mailbox_scan;

  sequence last_{};                  // the scan has looked no further
  std::uint64_t awaited_count_ = 0;  // sequences up to `last_` that are reserved and not announced
  sequence_set counted_;
};

class mailbox_scan {
public:
  // The mailbox must have no batch in flight.
  explicit mailbox_scan(queue_port& port);

  // Returns true when all is read. Throws `lead_is_over` as the journal does.
  [[nodiscard]] result<bool> read_slice();
  // Returns the result, and updates the filter, which may still hold what earlier scans have counted.
  [[nodiscard]] stored_content finish(counted_arrivals& filter);

private:
  [[nodiscard]] result<void> read_records();

  queue_port& port_;
  stored_content found_;
  sequence next_{};  // 0 before the first slice
  std::uint64_t awaited_count_ = 0;
  sequence_set counted_;  // stays empty if no message is awaited
};

}  // namespace posthorn
