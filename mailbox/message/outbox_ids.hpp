// The ids of outboxes whose sender or receiver is replicated. Such an id is a hash of both, and so the same on every node.
#pragma once

#include "mailbox/message/ids.hpp"

#include <cstdint>
#include <string_view>

namespace posthorn {

// FNV-1a. Ids derived from this hash are stored, so it must never change.
// To continue an earlier text, pass its hash.
[[nodiscard]] constexpr std::uint64_t lasting_hash(std::string_view text,
                                                   std::uint64_t hash = 0xcbf29ce484222325) noexcept {
  for (const char c : text) hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  return hash;
}

// The value is stored in the two highest bits of the id.
enum class outbox_for : std::uint8_t { actors = 2, queue = 3 };

[[nodiscard]] constexpr mailbox_id outbox_between(std::uint64_t hash, outbox_for what) noexcept {
  return mailbox_at({std::uint64_t{static_cast<std::uint8_t>(what)} << 14U | hash >> 50U}, id_source::outbox,
                    hash);
}
[[nodiscard]] constexpr bool is_between_journals(mailbox_id id) noexcept {
  return source_of(id) == id_source::outbox && id.value >> 63U != 0;
}
[[nodiscard]] constexpr bool is_outbox_for_actors(mailbox_id id) noexcept {
  return source_of(id) == id_source::outbox && static_cast<outbox_for>(id.value >> 62U) != outbox_for::queue;
}
// A Raft group stores the receipts for messages to its actors as records of this mailbox, which contains
// nothing else.
[[nodiscard]] constexpr mailbox_id receipts_of(group_id group) noexcept {
  return outbox_between(group.value, outbox_for::actors);
}

}  // namespace posthorn
