// A change of a journal group as a replica reads it. Its messages stay in the bytes in which they came.
#pragma once

#include "persist/replicas/group_change.hpp"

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
  std::vector<mailbox_use> uses;  // those that name an actor stand in `with`, too
  atomic_writes with;             // its transfers are among the messages
};

struct decoded_change {
  std::shared_ptr<const std::string> bytes;
  std::vector<carried_batch> batches;
  std::vector<mailbox_id> dropped;
  std::string slice_from, slice_to;
};

// The times become those of a node that has this `clock_ahead`. `corrupted`: the bytes are no change.
[[nodiscard]] result<decoded_change> decode_change(std::shared_ptr<const std::string> bytes,
                                                   std::int64_t clock_ahead);

[[nodiscard]] std::string encoded_slice(const group_change& content, std::string_view from,
                                        std::string_view to);

}  // namespace posthorn
