// A change of a Raft group, decoded by a replica. Its messages are not copied: they point into the received
// bytes.
#pragma once

#include "persist/replicas/group_change.hpp"
#include "persist/segments/segment_record.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct carried_message {
  mailbox_id mailbox{};
  sequence at{};
  std::int64_t expires_at = 0;
  std::span<const std::byte> bytes;
};

struct carried_batch {
  mailbox_id mailbox{};
  std::vector<carried_message> messages;
  std::vector<sequence_range> erasures;
  std::vector<past_deliveries::returned_message> counts;
  std::vector<mailbox_use> uses;  // those that name an actor are also in `with`
  atomic_writes with;             // its transfers are in `messages`, and its logs in `logs`
  std::vector<log_change> logs{};
};

struct decoded_change {
  std::shared_ptr<const std::string> bytes;
  std::vector<carried_batch> batches;
  std::vector<mailbox_id> dropped;
  std::string slice_from, slice_to;
};

// Converts dates to this node's clock with `clock_ahead`. Fails with `corrupted` if the bytes are not a valid
// change.
[[nodiscard]] result<decoded_change> decode_change(std::shared_ptr<const std::string> bytes,
                                                   std::int64_t clock_ahead);

[[nodiscard]] std::string encoded_slice(const group_change& content, std::string_view from,
                                        std::string_view to);

}  // namespace posthorn
