// A message that is routed to several mailboxes is stored once in the table `messages`, under an id that no
// mailbox has. Each of its mailboxes stores a reference to that place, and a record counts the references.
// docs/internals/store.md describes the format.
//
// The count changes in the transaction that writes or erases a reference. So it is correct after any crash,
// and in every replica, whether the messages arrived through the log or through a copy.
//
// Errors   `corrupted`: the record of a count is damaged.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "persist/lmdb/transaction.hpp"

#include <cstddef>
#include <cstdint>

namespace posthorn {

// Messages are stored under the first id and their reference counts under the second. The place is the
// sequence.
inline constexpr mailbox_id shared_bodies = mailbox_at({}, id_source::name, 0);
inline constexpr mailbox_id shared_counts = mailbox_at({}, id_source::name, 1);

[[nodiscard]] constexpr bool holds_shared(mailbox_id id) noexcept {
  return id == shared_bodies || id == shared_counts;
}

// A smaller message costs less than the three lookups of a reference, and is stored in each of its mailboxes.
[[nodiscard]] inline bool is_stored_once(const envelope& message) noexcept {
  constexpr std::size_t size_min = 512;
  return message.is_fanned_out() && message.bytes().size() >= size_min;
}

// Messages of about the same time get nearby places. Two different messages may collide on one place.
[[nodiscard]] sequence shared_place_of(const envelope& message);

// These move the cursor. A place without a message has the count 0.
[[nodiscard]] result<std::uint64_t> reference_count(cursor& messages, sequence place);
[[nodiscard]] result<void> set_reference_count(cursor& messages, sequence place, std::uint64_t count);
[[nodiscard]] result<std::uint64_t> read_reference_count(const cursor::item& item);

}  // namespace posthorn
