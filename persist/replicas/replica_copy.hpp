// Copies a Raft group in slices. A group's data has one total order: its mailboxes by id, each with its
// messages and then its segments, then its actors by path, each with its events. A slice contains everything
// between two positions in that order, encoded as a change that recreates it. The receiver first erases what it
// had in that range. The next slice begins further on if the receiver has kept the data in between.
//
// Errors   `refused`: the name or the slice is invalid.
#pragma once

#include "persist/replicas/replica_transaction.hpp"
#include "persist/replicas/replica_view.hpp"
#include "persist/replicas/replicas.hpp"

namespace posthorn {

struct group_slice {
  std::string data;
  std::string next;  // empty in the last slice
};

// The slice ends with the message, state or event that brings it to `size_max` bytes. The name of the first
// slice is empty. Group 0 means all mailboxes and actors that are in no group, without the messages that do
// not survive a restart. `kept` is the receiver's description from `clear_for_copy`.
[[nodiscard]] result<group_slice> read_group_slice(const store_snapshot& from, group_id group,
                                                   std::string_view name, std::size_t size_max,
                                                   std::int64_t clock_ahead, std::string_view kept = {});
// Erases the whole group if both names are empty.
[[nodiscard]] result<void> erase_group_range(replica_transaction& txn, group_id group, std::string_view from,
                                             std::string_view to);
// Reads and checks one slice of a group, and adds it to the digest. Returns the name of the next slice, or an
// empty name after the last. It skips segments that were begun after the date `begun_max`.
[[nodiscard]] result<std::string> check_group_slice(const store_snapshot& from, group_id group,
                                                    std::string_view name, group_digest& digest,
                                                    std::int64_t begun_max = INT64_MAX);
// The caller has to set the digest's index.
[[nodiscard]] result<group_digest> digest_of_group(const store_snapshot& from, group_id group);

}  // namespace posthorn
