// How a message stands in the table `messages`: a record whose content is the envelope, with the time at which it
// expires in front of it, if it does. docs/internals/store.md has the format.
//
// A message that does not fit into a page goes on in parts, each a record of one page, which stand right behind the
// message's own. Without that, LMDB would have to find free pages that lie side by side. In a store of which much was
// erased it looks through its whole list of free pages for them, and writes back what it looked through: a commit of one
// body of 64 KiB took 9 ms in the median and 139 ms at most, and takes 0.1 ms and 8 ms in parts; bodies of 2 pages suffer
// already.
//
// A message that goes to several mailboxes has a reference in each, and stands once: persist/tables/shared_bodies.hpp.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/transaction.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

namespace posthorn {

class key_ring;

struct message_record {
  bool transient = false;       // does not survive a restart
  std::int64_t expires_at = 0;  // milliseconds since 1970; 0: never
  envelope_ptr message;
};

// How many parts go on behind the record of such a message; 0: it needs none, or is shared and written in one transaction.
[[nodiscard]] std::uint32_t part_count(const envelope& message) noexcept;

// How much larger the store may become by it: whole pages of which the last is half empty, or a page for two, if a third does
// not fit.
[[nodiscard]] std::uint64_t growth_of(const envelope& message) noexcept;

// `parts_are_there`: they were written by `put_parts` before, and only the message's own record is missing.
[[nodiscard]] result<void> put_message(cursor& messages, mailbox_id mailbox, sequence at,
                                       const message_record& m, bool parts_are_there = false);
// The parts first .. first + count - 1, counted from 1. A message whose own record is not there does not count: its parts
// may be written ahead, in transactions of their own, and what a crash leaves of them is erased at the next start.
[[nodiscard]] result<void> put_parts(cursor& messages, mailbox_id mailbox, sequence at,
                                     const envelope& message, std::uint32_t first, std::uint32_t count);

// Reads the message whose own record stands at the cursor, which then stands at its last part, or at the first record that
// is wrong. `corrupted`: a record is damaged, belongs to another message, is no envelope, or has flags that this version
// does not know.
[[nodiscard]] result<message_record> read_message(cursor& messages, const cursor::item& own);
// The same for one that has no parts.
[[nodiscard]] result<message_record> read_message(std::span<const std::byte> value, mailbox_id mailbox,
                                                  sequence at);

// Like `read_message`, but also decrypts the message, unless its key is unknown.
[[nodiscard]] result<message_record> read_decrypted_message(cursor& messages, const cursor::item& own,
                                                            const key_ring& keys);
// Adds the message's position to the text of an error.
[[nodiscard]] error error_of_message(const error& failure, mailbox_id mailbox, sequence at);

// The place among the shared messages to which this record refers. Nothing: it is another kind of record, or damaged.
[[nodiscard]] std::optional<sequence> place_referred_to(const cursor::item& item);

// The outcome of `erase_messages`.
struct erased_records {
  std::size_t count = 0, size = 0;  // records, and the bytes of their values
  std::optional<sequence> rest;     // the first message of the range that is not erased whole
};
// Erases the records of a mailbox's messages in that range, each with its parts: until `count_max` records are gone, or
// `size_max` bytes.
[[nodiscard]] result<erased_records> erase_messages(cursor& messages, mailbox_id mailbox,
                                                    sequence_range which, std::size_t count_max,
                                                    std::size_t size_max = SIZE_MAX);

}  // namespace posthorn
