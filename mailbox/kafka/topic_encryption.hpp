// The encrypted forms of record batches and of the records of consumer groups
// (docs/internals/store.md#partitions).
//
// The leader encrypts before it assigns a position, so journals and replicas only see bytes. The readers in
// persist/segments/segment_reader.hpp decrypt.
#pragma once

#include "base/cipher.hpp"
#include "mailbox/message/envelope.hpp"

#include <span>
#include <string>
#include <string_view>

namespace posthorn {
class key_ring;
}  // namespace posthorn

namespace posthorn::kafka {

// The mark ends where a batch has its magic. Producers cannot forge it, because `check_batch` requires magic 2.
inline constexpr std::string_view encrypted_batch_mark{"\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x82", 17};
inline constexpr std::size_t encrypted_batch_overhead = encrypted_batch_mark.size() + cipher_overhead;

[[nodiscard]] bool is_encrypted_batch(std::span<const std::byte> stored) noexcept;
// Returns the size that the batch has for a consumer.
[[nodiscard]] std::size_t decrypted_batch_size(std::span<const std::byte> stored) noexcept;

// The batch is the envelope's body.
[[nodiscard]] envelope_ptr encrypt_record_batch(const envelope& batch, encryptor& cipher);
// Copies a batch that is not encrypted. The errors are those of `key_ring::decrypt`.
[[nodiscard]] result<envelope_ptr> decrypt_record_batch(std::span<const std::byte> stored,
                                                        const key_ring& keys);
// Checks the CRC, and the tag of an encrypted batch. Such a batch passes if `keys` is null.
[[nodiscard]] result<void> check_stored_batch(std::span<const std::byte> stored, const key_ring* keys);

// An empty value erases its record, so it stays empty.
[[nodiscard]] std::string encrypt_group_record(std::string_view value, encryptor& cipher);
// Takes any record of a mailbox. Returns its value unchanged unless `encrypt_group_record` made it.
[[nodiscard]] result<std::string> decrypt_group_record(std::string_view key, std::string value,
                                                       const key_ring& keys);

}  // namespace posthorn::kafka
