// Encrypts what a node stores, with libsodium's XChaCha20-Poly1305. docs/internals/store.md has the format.
//
// Threads   a data_key is immutable. An encryptor belongs to one thread at a time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

// The kind is authenticated, so that a record cannot be read as one of another kind. The numbers are part of
// the store's format.
enum class content_kind : std::uint8_t {
  wrapped_key = 0,
  message = 1,
  actor_state = 2,
  actor_event = 3,
  actor_entry = 4,
  actor_timer = 5,
  actor_index = 6,
  failure_reason = 7,
  record_batch = 8,
  topic_record = 9,
  deduplication = 10,
  annotation = 11,
  vhost_content = 12,
  definition = 13,
  map_key = 14,
};

// A ciphertext is this many bytes longer than its plaintext: key id (12), nonce (16) and tag (16).
inline constexpr std::size_t cipher_overhead = 44;

using key_view = std::span<const unsigned char, 32>;

// Names the key of a ciphertext.
struct key_id {
  std::uint32_t root = 0;        // the virtual host's root key
  std::uint32_t master = 0;      // the master key that wrapped the root key at that time
  std::uint32_t generation = 0;  // counts rotations

  friend bool operator==(const key_id&, const key_id&) = default;
};

// Returns nullopt if `ciphertext` is too short to be one.
[[nodiscard]] std::optional<key_id> key_id_of(std::string_view ciphertext) noexcept;

// Returns false if the tag does not match. `out` has `cipher_overhead` bytes less than `ciphertext`.
[[nodiscard]] bool decrypt_with(key_view key, content_kind kind, std::string_view ciphertext,
                                std::span<char> out);

// The key for a virtual host's new writes. The key ring owns its bytes, and the pointer keeps them alive.
struct data_key {
  key_id id;
  key_view for_cipher, for_hashes;

  // Returns a keyed hash (BLAKE2b), which no rotation changes.
  [[nodiscard]] std::array<unsigned char, 16> hash(content_kind kind, std::string_view bytes) const;
};
using data_key_ptr = std::shared_ptr<const data_key>;

// Encrypts the records of one batch. It draws a random nonce for the first, and counts up from there.
class encryptor {
public:
  explicit encryptor(data_key_ptr key);
  ~encryptor() = default;
  // A copy would repeat nonces.
  encryptor(const encryptor&) = delete;
  encryptor& operator=(const encryptor&) = delete;

  // `out` has `cipher_overhead` bytes more than `plaintext`, and does not overlap it.
  void encrypt(content_kind kind, std::string_view plaintext, std::span<char> out);
  [[nodiscard]] std::string encrypt(content_kind kind, std::string_view plaintext);
  // Uses a keyed hash of the plaintext as the nonce, so equal plaintexts give equal ciphertexts.
  void encrypt_repeatably(content_kind kind, std::string_view plaintext, std::span<char> out) const;

  [[nodiscard]] const data_key& key() const noexcept { return *key_; }

private:
  data_key_ptr key_;
  std::optional<std::array<unsigned char, 16>> nonce_;
};

}  // namespace posthorn
