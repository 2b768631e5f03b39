// A dead letter that waits has an entry in memory, while a ready message may be only in the store. So a mailbox with many such
// letters makes no more of its own accord: expired messages stay until a consumer reaches them, and at a length limit it
// refuses new messages instead of pushing out old ones.
#pragma once

#include "mailbox/queue/mailbox_rules.hpp"

#include <cstdint>

namespace posthorn {

inline constexpr std::uint64_t waiting_letters_max = 10'000;

// Without an exchange, a TTL or a length limit makes no letters. Under `at_least_once`, they count towards the queue's own limits.
[[nodiscard]] inline bool holds_back_letters(const mailbox_rules& rules,
                                             std::uint64_t waiting_count) noexcept {
  return waiting_count >= waiting_letters_max && rules.dead_letter_exchange && !rules.at_least_once;
}

}  // namespace posthorn
