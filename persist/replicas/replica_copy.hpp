// The copy of a journal group, in slices. All that a group has stands in one order: its mailboxes by their ids, each with its
// messages, then its actors by their paths, each with its events. A slice has all between two places in that order, as a change that
// makes it anew, and whoever takes it erases what it had there.
//
// Errors   `refused`: the name or the slice is none.
#pragma once

#include "persist/replicas/replica_transaction.hpp"
#include "persist/replicas/replica_view.hpp"
#include "persist/replicas/replicas.hpp"

namespace posthorn {

struct group_slice {
  std::string data;
  std::string next;  // empty: this is the last
};

// The slice ends with the message, state or event by which it reaches `size_max` octets. The first has the empty name.
// Group 0 stands for all mailboxes and actors of no group, without the messages that do not survive a restart.
[[nodiscard]] result<group_slice> read_group_slice(const store_snapshot& from, group_id group,
                                                   std::string_view name, std::size_t size_max,
                                                   std::int64_t clock_ahead);
// Two empty names stand for all of the group.
[[nodiscard]] result<void> erase_group_range(replica_transaction& txn, group_id group, std::string_view from,
                                             std::string_view to);
// Reads and checks one slice of a group, adds it to the digest, and returns the name of the next; the last returns the empty name.
[[nodiscard]] result<std::string> check_group_slice(const store_snapshot& from, group_id group,
                                                    std::string_view name, group_digest& digest);
// It leaves the index to its caller.
[[nodiscard]] result<group_digest> digest_of_group(const store_snapshot& from, group_id group);

}  // namespace posthorn
