// Encrypts and decrypts the records of durable actors, and the reasons of supervision events, with the key of
// `default_key_vhost`. An encrypted value starts with a prefix that no clear value has
// (docs/internals/store.md), so logs, replicas and backups copy both alike.
//
// Threads   any.
// Errors    those of `key_ring::decrypt`.
#pragma once

#include "base/result.hpp"
#include "persist/tables/actor_records.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class key_ring;
struct tree_event;

// This is neither a segment table nor a type id of Cap'n Proto, nor the start of a recorded reply.
inline constexpr std::string_view encrypted_value_prefix{"\0\xff\xff\xffPHE1", 8};

[[nodiscard]] inline bool is_encrypted_value(std::span<const std::byte> value) noexcept {
  return std::string_view{reinterpret_cast<const char*>(value.data()), value.size()}.starts_with(
      encrypted_value_prefix);
}

// Encrypts the states, events, entries and timers. It skips encrypted ones, so a batch may be written again.
void encrypt_actor_data(const key_ring& keys, atomic_writes& writes);
// Returns the events as they are to be stored.
[[nodiscard]] std::vector<tree_event> with_encrypted_reasons(const key_ring& keys,
                                                             std::span<const tree_event> events);

// These leave a clear record as it is.
[[nodiscard]] result<void> decrypt_record(const key_ring& keys, actor_state& state);
[[nodiscard]] result<void> decrypt_record(const key_ring& keys, actor_event& event);
[[nodiscard]] result<void> decrypt_record(const key_ring& keys, actor_entry& entry);
[[nodiscard]] result<void> decrypt_record(const key_ring& keys, timer_record& timer);
[[nodiscard]] result<void> decrypt_record(const key_ring& keys, tree_event& event);

// Values that are only looked up are stored as keyed hashes. Both return nullopt without a key. For an index,
// `path` may end after the '/' that follows the kind.
[[nodiscard]] std::optional<std::string> hashed_index_value(const key_ring& keys, std::string_view path,
                                                            std::string_view index, std::string_view value);
[[nodiscard]] std::optional<std::string> hashed_request_key(const key_ring& keys, std::string_view path,
                                                            std::string_view key);

}  // namespace posthorn
