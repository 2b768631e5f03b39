// The algorithms by which a `balance` chooses a member, and their names.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace posthorn {

enum class balance_algorithm : std::uint8_t {
  // Members are chosen one after the other, in the order in which they joined. Weights do not count.
  round_robin,
  // Members are chosen by `choice::random`, in proportion to their weights.
  random,
  // Members are chosen in proportion to their weights. The proportion is exact in every cycle, whose length
  // is the sum of the weights, and choices are spread over the cycle rather than in bursts. No member is
  // chosen twice in a row unless it weighs more than all others together.
  weighted_round_robin,
  // Chooses the member with the lowest score: the moving average of its reported latencies, times its
  // outstanding requests, divided by its weight. The score decays with the time since the member was last
  // chosen, so that a member that was once slow is tried again. New members are tried at once; ties
  // alternate.
  least_response_time,
  // `choice::key` selects the next member on a hash ring, on which each member has points in proportion to
  // its weight. When a member joins or leaves, only its own keys move.
  consistent_hash,
  // Chooses the member with the smallest reported size; ties alternate. Weights do not count.
  smallest_mailbox,
  // Chooses all members. Weights do not count.
  broadcast,
};

// "round-robin", "random", "weighted", "least-response-time", "hash", "smallest-mailbox", "broadcast".
[[nodiscard]] std::string_view to_string(balance_algorithm algorithm) noexcept;
[[nodiscard]] std::optional<balance_algorithm> balance_algorithm_named(std::string_view name) noexcept;

}  // namespace posthorn
