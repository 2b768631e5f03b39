// The form in which an encrypted virtual host stores a message. docs/internals/store.md has the format.
//
// An encrypted envelope exists only between a journal and the disk. It has `bytes()`, `persistent()` and a fan-out
// number; its other fields are empty. `sizes_of` reads what a store needs to count it without a key.
//
// Threads   any.
#pragma once

#include "base/key_ring.hpp"
#include "mailbox/message/addressed_message.hpp"
#include "mailbox/message/envelope.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace posthorn {

// Encryption adds this many bytes to an envelope.
inline constexpr std::size_t encrypted_envelope_overhead = 64;

// A message that is fanned out always gives the same bytes with one key, so that a store keeps it once.
[[nodiscard]] envelope_ptr encrypt_envelope(const envelope& message, encryptor& cipher);

// Returns a clear envelope as it is. The errors are those of `key_ring::decrypt`.
[[nodiscard]] result<envelope_ptr> decrypt_envelope(envelope_ptr stored, const key_ring& keys);
// The same, but returns the encrypted envelope if its key is unknown.
[[nodiscard]] result<envelope_ptr> decrypt_if_possible(const envelope_ptr& stored, const key_ring& keys);

// Adds an address that stays readable, which needs no key. Decryption then returns what `with_address` does.
[[nodiscard]] envelope_ptr with_clear_address(std::string_view to, const envelope& encrypted);
// Decrypts a message of an outbox. If its key is unknown and its address is clear, the returned message is null.
[[nodiscard]] result<addressed_message> decrypt_addressed(const envelope_ptr& stored, const key_ring& keys);

// Encryption changes none of these, so limits and retention do not depend on it.
struct envelope_sizes {
  std::uint32_t whole = 0, body = 0;
  std::uint32_t properties = 0;  // at least the two bytes of their flags
  std::optional<std::uint8_t> priority{};

  friend bool operator==(const envelope_sizes&, const envelope_sizes&) = default;
};
[[nodiscard]] envelope_sizes sizes_of(const envelope& stored);
// Returns `sizes_of(…).whole` from the bytes of an envelope.
[[nodiscard]] std::size_t clear_size_of(std::span<const std::byte> stored) noexcept;

}  // namespace posthorn
