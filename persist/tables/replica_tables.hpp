// The tables `groups`, `group_members`, `replicas` and `replica_notes` record what belongs to which Raft
// group, and store the data that only replicated mailboxes have. docs/internals/store.md describes their
// records.
//
// Threads   an object belongs to the thread of its transaction.
#pragma once

#include "mailbox/queue/past_deliveries.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/tables/message_outlines.hpp"
#include "persist/tables/store_tables.hpp"
#include "persist/tables/succession_record.hpp"

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// In the keys of `group_members` and `replica_notes`, one of these tags follows the id of the group or
// mailbox.
enum class replica_key : char {
  listed = 'l',  // the mailbox has messages, or belongs to no actor
  mailbox = 'm',
  path = 'p',
  succession = 's',  // under group 0, followed by the id of a replaced group
  count = 'c',
  outlines = 'o',
  record = 'r',
};
[[nodiscard]] std::string key_under(std::uint64_t id, replica_key kind, std::string_view rest = {});
[[nodiscard]] std::string key_under(std::uint64_t id, replica_key kind, std::uint64_t number);

struct replica_standing {
  group_id group{};  // 0 if the mailbox is not replicated. It may be a replaced group: see `group_of`
  sequence used{};
};

// Validates one record of the named table, and returns its content.
[[nodiscard]] result<std::span<const std::byte>> read_replica_record(std::string_view table,
                                                                     const cursor::item& item);
[[nodiscard]] result<void> put_replica_record(write_transaction& txn, table_id table, std::string_view key,
                                              std::string_view content);
// An empty value erases the record.
[[nodiscard]] result<void> put_mailbox_record(write_transaction& txn, const store_tables& tables,
                                              const mailbox_record& one);
// The index of group 0 has no meaning. Its record only marks that definitions may name groups.
[[nodiscard]] result<void> put_group_index(write_transaction& txn, const store_tables& tables, group_id group,
                                           std::uint64_t index);

// Returns nullopt if this record of a replicated mailbox is not a receipt.
[[nodiscard]] std::optional<receipt> receipt_in_record(std::string_view key, std::string_view value);

// Decodes the validated content of a note with the tag `count`.
[[nodiscard]] past_deliveries::returned_message delivery_count_in(sequence at,
                                                                  std::span<const std::byte> content);

struct outline_block {
  mailbox_id mailbox{};
  std::vector<message_outline> outlines{};
};
// Decodes a record of `replica_notes`. The block is empty if the record is of another kind, or damaged.
[[nodiscard]] outline_block outline_block_in(const cursor::item& item);

class replica_tables {
public:
  // Receives the key without its prefix, and the record's content. Returns false to stop the iteration.
  using visitor = std::function<result<bool>(std::string_view rest, std::span<const std::byte> content)>;

  replica_tables(MDB_txn* txn, const store_tables& tables) noexcept : txn_{txn}, tables_{tables} {}

  [[nodiscard]] result<std::map<group_id, std::uint64_t>> indices() const;
  [[nodiscard]] result<replica_standing> standing(mailbox_id mailbox) const;
  [[nodiscard]] result<stored_successions> successions() const;
  // Returns 0 if the mailbox is not replicated. A mailbox that no successor has stays in the replaced group.
  [[nodiscard]] result<group_id> group_of(mailbox_id mailbox) const;
  // Visits the members in order, including those whose rows still name an ancestor of the group. A replaced
  // group has no members.
  [[nodiscard]] result<void> each_member(group_id group, replica_key kind, std::string_view from,
                                         const visitor& visit) const;
  // Visits only the rows that name this group.
  [[nodiscard]] result<void> each_row(group_id label, replica_key kind, std::string_view from,
                                      const visitor& visit) const;
  // Includes messages whose erasure is pending. Returns 0 if there is no message up to `up_to`.
  [[nodiscard]] result<sequence> last_message(mailbox_id mailbox, sequence up_to = sequence_end) const;
  [[nodiscard]] result<std::vector<past_deliveries::returned_message>> counts(mailbox_id mailbox,
                                                                              sequence_range where) const;
  [[nodiscard]] result<std::map<std::string, std::string>> records(mailbox_id mailbox) const;
  [[nodiscard]] result<std::string> record_of(mailbox_id mailbox, std::string_view key) const;
  // Returns the outlines of the block that contains `at`.
  [[nodiscard]] result<std::vector<message_outline>> outlines(mailbox_id mailbox, sequence at) const;
  // Begins with the block that contains `from`.
  [[nodiscard]] result<void> each_outline_block(mailbox_id mailbox, const visitor& visit,
                                                sequence from = {}) const;

private:
  // Returns the group of a member whose row names `label`, or 0 if it has none.
  [[nodiscard]] result<group_id> group_of_member(const stored_successions& known, group_id label,
                                                 replica_key kind, std::string_view member) const;
  // Returns an empty span if there is no such record.
  [[nodiscard]] result<std::span<const std::byte>> note(const std::string& key) const;
  [[nodiscard]] result<void> each(std::string_view name, table_id table, const std::string& prefix,
                                  std::string_view from, const visitor& visit) const;

  MDB_txn* txn_;
  const store_tables& tables_;
};

}  // namespace posthorn
