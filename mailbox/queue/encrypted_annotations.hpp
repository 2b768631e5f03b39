// Encrypts the annotations of modified messages, which a store keeps beside their delivery counts.
//
// Threads   any.
#pragma once

#include "base/key_ring.hpp"
#include "mailbox/queue/past_deliveries.hpp"

#include <span>

namespace posthorn {

inline constexpr std::size_t stored_annotations_size_max =
    modification::annotations_size_max + 1 + cipher_overhead;

void encrypt_annotations(std::span<past_deliveries::returned_message> messages, encryptor& cipher);

// Clear annotations stay as they are. Those with an unknown key are left out, since their virtual host is gone.
[[nodiscard]] result<void> decrypt_annotations(std::span<past_deliveries::returned_message> messages,
                                               const key_ring& keys);
// Returns `corrupted` if an annotation was altered.
[[nodiscard]] result<void> check_annotations(std::span<const past_deliveries::returned_message> messages,
                                             const key_ring& keys);

}  // namespace posthorn
