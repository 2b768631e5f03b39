// The metric `posthorn_transactions_total`. The transaction manager counts the commits that it gets, and the gateways
// count the others.
#pragma once

#include <caf/telemetry/metric_registry.hpp>

#include <array>

namespace posthorn::two_phase_commit {

// The index is a `transaction_outcome`. The call takes the registry's lock.
[[nodiscard]] inline std::array<caf::telemetry::int_counter*, 3> outcome_counters(
    caf::telemetry::metric_registry& registry) {
  auto* const family = registry.counter_family("posthorn", "transactions", {"outcome"},
                                               "Commits of AMQP and STOMP clients.", "1", true);
  return {family->get_or_add({{"outcome", "unknown"}}), family->get_or_add({{"outcome", "committed"}}),
          family->get_or_add({{"outcome", "aborted"}})};
}

}  // namespace posthorn::two_phase_commit
