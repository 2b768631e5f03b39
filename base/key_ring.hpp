// The keys of one node: its master keys, and the unwrapped keys of its virtual hosts
// (docs/internals/adr/0038-encryption-at-rest.md).
//
// Every data key is derived from its virtual host's root key and a master key. So a node that knows a virtual
// host can decrypt all of its records, even if it has not heard of the latest rotation.
//
// Threads   any thread may call any function.
#pragma once

#include "base/cipher.hpp"
#include "base/result.hpp"

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

class master_keys;
struct wrapped_key;

// Durable actors, and all else that has no virtual host, use the key of this one. It cannot be deleted.
inline constexpr std::string_view default_key_vhost = "/";

// The record may be intact, so the caller must not erase or repair it.
[[nodiscard]] inline bool is_unknown_key(const error& failure) noexcept {
  return failure.code == errc::unreachable;
}

class key_ring {
public:
  key_ring();
  ~key_ring();
  key_ring(const key_ring&) = delete;
  key_ring& operator=(const key_ring&) = delete;

  // Returns false while no virtual host has a key. Costs one atomic load.
  [[nodiscard]] bool has_keys() const noexcept { return has_keys_.load(std::memory_order_acquire); }
  // Returns null if the virtual host is not encrypted. Call it for each batch. A deleted virtual host keeps
  // its key until the node stops, so that late writes are still encrypted.
  [[nodiscard]] data_key_ptr current(std::string_view vhost) const;
  // Also returns a key that is not active here yet, since another node may already have stored hashes with it.
  [[nodiscard]] data_key_ptr for_lookups(std::string_view vhost) const;

  // The error is `corrupted` if the ciphertext was altered or is of another kind; otherwise `is_unknown_key`.
  // `out` has `cipher_overhead` bytes less than `ciphertext`.
  [[nodiscard]] result<void> decrypt(content_kind kind, std::string_view ciphertext,
                                     std::span<char> out) const;
  [[nodiscard]] result<std::string> decrypt(content_kind kind, std::string_view ciphertext) const;
  [[nodiscard]] std::uint64_t failure_count() const noexcept;

  // Never null.
  [[nodiscard]] std::shared_ptr<const master_keys> masters() const;
  // Refuses, and changes nothing, if the key of an existing virtual host is wrapped by none of `next`.
  result<void> set_masters(master_keys next);

  // Unwraps the key that the record of a virtual host contains.
  result<void> put(std::string_view vhost, const wrapped_key& key);
  // The virtual host was deleted, so its master key is no longer needed.
  void retire(std::string_view vhost);
  // The virtual host has no key, as after this node has joined a cluster that is not encrypted.
  void put_none(std::string_view vhost);

  // These change nothing here, and wrap with the master key that has the id `master`.
  [[nodiscard]] result<wrapped_key> generate(std::uint32_t master) const;
  [[nodiscard]] result<wrapped_key> rewrap(const wrapped_key& key, std::uint32_t master) const;

private:
  struct state;
  std::unique_ptr<state> state_;
  std::atomic<bool> has_keys_{false};
};

}  // namespace posthorn
