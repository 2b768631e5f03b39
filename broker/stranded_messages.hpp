// The outboxes in a copy from a cluster have nobody to carry their messages. Their receivers lie in the same store now, so the
// start hands them over, but for those that a receipt names (docs/backup.md).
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
