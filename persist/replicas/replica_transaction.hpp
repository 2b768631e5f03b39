// Writes the content of Raft groups into a transaction. No write is rejected because of what the tables
// contain.
//
// Threads   the committer's, for the time of one transaction.
#pragma once

#include "persist/replicas/group_succession.hpp"
#include "persist/replicas/unwritten_group.hpp"
#include "persist/segments/segment_writer.hpp"
#include "persist/tables/pending_erasures.hpp"
#include "persist/tables/replica_tables.hpp"

#include <unordered_set>

namespace posthorn {

class replica_transaction {
public:
  // Erases up to `erased_max` message records directly. The others become pending erasures.
  replica_transaction(write_transaction& txn, const store_tables& tables, pending_erasures& erasures,
                      segment_writer& segments, std::size_t erased_max) noexcept
      : txn_{txn}, tables_{tables}, erasures_{erasures}, segments_{segments}, erased_max_{erased_max} {}

  [[nodiscard]] replica_tables read() const noexcept { return {txn_.handle(), tables_}; }
  [[nodiscard]] segment_table segments() const noexcept { return {txn_.handle(), tables_.segments}; }

  // Writes everything in the extract except its index.
  result<void> write(const group_extract& content);
  result<void> write_index(group_id group, std::uint64_t index);
  // Erases these messages and their delivery counts. If the range begins at 0, it also erases the mailbox's
  // records and trash, and removes the mailbox from the group.
  result<void> erase_mailbox(group_id group, mailbox_id mailbox, sequence_range range = {{0}, sequence_end});
  // Erases these events. If they begin at 0, it also erases the actor's state, timers and entries, and removes
  // the actor from the group.
  result<void> erase_actor(group_id group, std::string_view path, std::uint64_t first = 0,
                           std::uint64_t last = UINT64_MAX);
  result<void> erase_entries(std::string_view path, std::string_view from);
  // `erase_mailbox` leaves segments alone, so that a copy can keep them.
  result<void> drop_segment(mailbox_id partition, kafka::segment_name name) {
    return segments_.drop(txn_, {partition, name});
  }
  result<void> drop_segments(mailbox_id partition) { return segments_.drop_all(txn_, partition); }
  // Drops the segments that the extract drops, and writes nothing else of it.
  result<void> write_drops(const group_extract& content);
  // Gives the stored segments and records of `from` to a new mailbox of the group.
  result<void> copy_partition(mailbox_id from, group_id group, mailbox_id to);

  // Gives a group's content to its successors. Returns true when they are at index 1. Only a partial plan needs
  // several calls, each of which relabels up to `count_max` rows. Both are defined in group_succession.cpp.
  result<bool> pass_on(const group_succession& plan, std::size_t count_max);
  // Relabels up to `count_max` rows that name a replaced group. With its last row, its record is erased.
  result<void> relabel(std::size_t count_max);

  // `adopt` moves mailboxes of this node into the group. `dissolve` turns the mailboxes of all groups into
  // mailboxes of this node. Both are defined in replica_adoption.cpp.
  result<void> adopt(group_id group, std::span<const mailbox_id> mailboxes,
                     std::span<const std::string> name_ranges);
  result<void> dissolve();

private:
  using path_set = std::unordered_set<std::string_view>;

  // Adds the turn's actors to the group, or removes them. `added` has those that earlier turns have added.
  result<void> write_members(group_id group, const atomic_writes& turn, path_set& added);
  result<void> write_mailbox(group_id group, const mailbox_extract& one);
  result<void> write_messages(const mailbox_extract& one);
  result<void> write_block(cursor& messages, mailbox_id mailbox, std::span<const unwritten_message> block);
  result<bool> has_messages(cursor& messages, mailbox_id mailbox, sequence_range where) const;
  result<void> put_outlines(mailbox_id mailbox, std::span<const message_outline> block);
  result<void> erase_outlines(mailbox_id mailbox, sequence_range range);
  result<void> write_notes(mailbox_id mailbox, const mailbox_delta& delta);
  result<void> write_standing(group_id group, mailbox_id mailbox, sequence used);
  result<void> add_member(const std::string& key);
  result<void> erase_range(mailbox_id mailbox, sequence_range range);
  result<void> erase_notes(const std::string& first, std::string_view last);
  result<void> adopt_one(group_id group, mailbox_id mailbox, const past_deliveries& known);
  result<void> erase_mailbox_rows(group_id label, mailbox_id mailbox, sequence_range range);
  result<void> pass_outboxes_on(const group_succession& plan);
  result<void> pass_names_on(const group_succession& plan);
  result<bool> relabel_for(const group_succession& plan, std::size_t count_max);
  result<bool> relabel_rows(const stored_successions& known, group_id label, std::size_t count_max);
  result<void> relabel_mailbox(const stored_successions& known, group_id label, mailbox_id mailbox);
  result<void> relabel_path(const stored_successions& known, group_id label, std::string_view path);
  result<void> move_mailbox(group_id from, group_id to, mailbox_id mailbox);
  result<void> load_successions();
  // Both relabel the rows if they still name a replaced group. Call them before the data changes.
  result<void> claim_mailbox(mailbox_id mailbox);
  result<void> claim_actor(group_id group, std::string_view path);
  result<void> keep_receipts(mailbox_id mailbox);
  result<void> dissolve_definitions();

  write_transaction& txn_;
  const store_tables& tables_;
  pending_erasures& erasures_;
  segment_writer& segments_;
  std::size_t erased_max_;
  std::optional<stored_successions> successions_;  // read at the first use
};

}  // namespace posthorn
