// In a store restored from a cluster's backup, no relay delivers the messages in the outboxes. Their
// receivers are now in the same store, so the node delivers them at startup, except for those that a receipt
// shows to have arrived (docs/operating/backup.md).
//
// Threads   the one that starts the broker, before any actor runs.
#pragma once

#include "access/access_registry.hpp"
#include "persist/store.hpp"

#include <cstdint>

namespace posthorn {

struct stranded_counts {
  std::uint64_t delivered = 0, had_arrived = 0, for_nobody = 0;
};

[[nodiscard]] bool has_stranded_letters(const recovered_store& recovered);

// Each message leaves its outbox in the transaction in which it arrives. The store has no pending erasures, and `recovered` counts
// the ids of actors that get their first message.
[[nodiscard]] result<stranded_counts> deliver_stranded_letters(store& in, recovered_store& recovered,
                                                               const access_registry& access);

}  // namespace posthorn
