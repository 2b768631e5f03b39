#include "mailbox/kafka/unknown_producers.hpp"

#include "mailbox/kafka/log_change.hpp"

namespace posthorn::kafka {

bool unknown_producers::admit(const batch_header& batch) {
  const auto found = rejected_.find(batch.producer);
  const bool is_known = found != rejected_.end() && found->second.epoch == batch.producer_epoch;
  if (batch.base_sequence == 0 || (is_known && batch.base_sequence == found->second.sequence)) {
    rejected_.erase(batch.producer);
    return true;
  }
  // Sequences wrap around after INT32_MAX.
  const bool is_later =
      is_known && ((batch.base_sequence - found->second.sequence) & INT32_MAX) < INT32_MAX / 2;
  if (is_later) return false;
  if (rejected_.size() >= log_change::producers_max) rejected_.clear();
  rejected_[batch.producer] = {batch.producer_epoch, batch.base_sequence};
  return false;
}

}  // namespace posthorn::kafka
