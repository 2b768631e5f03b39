// The algorithms by which a `balance` chooses a member, and their names.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace posthorn {

enum class balance_algorithm : std::uint8_t {
  // Members are chosen one after the other, in the order in which they joined. Weights do not count.
  round_robin,
  // Members are chosen by `choice::random`, as often as the weights say.
  random,
  // Members are chosen as often as the weights say, exactly so in every cycle of as many choices as the weights' sum, and
  // spread over the cycle rather than in bursts. Nobody has two turns in a row unless one weighs more than all of the
  // others together.
  weighted_round_robin,
  // Chooses the member that answers soonest, by the moving average of the latencies that were reported, times what is not
  // answered yet, divided by the weight. It fades with the time since the member was last chosen, so that one that was slow
  // once is tried again. Newcomers are tried at once; equals take turns.
  least_response_time,
  // `choice::key` chooses the next member on a ring, on which each stands as often as its weight says. One that joins or
  // leaves moves only the keys that are or were its own.
  consistent_hash,
  // Chooses the member with the smallest reported size; equals take turns. Weights do not count.
  smallest_mailbox,
  // Chooses all members. Weights do not count.
  broadcast,
};

// "round-robin", "random", "weighted", "least-response-time", "hash", "smallest-mailbox", "broadcast".
[[nodiscard]] std::string_view to_string(balance_algorithm algorithm) noexcept;
[[nodiscard]] std::optional<balance_algorithm> balance_algorithm_named(std::string_view name) noexcept;

}  // namespace posthorn
