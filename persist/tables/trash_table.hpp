// The table `bin` (the trash) lists the stored messages that an operator has removed from their queues.
// docs/internals/store.md describes its records.
//
// Threads   all functions except `read` run on the committer, like all writes.
#pragma once

#include "base/result.hpp"
#include "mailbox/queue/trash_entry.hpp"
#include "persist/lmdb/transaction.hpp"

#include <optional>
#include <vector>

namespace posthorn {

class trash_table {
public:
  result<void> open(const write_transaction& txn);
  // Adds a part to its entry.
  result<void> write(write_transaction& txn, const trash_entry& part) const;
  // Erases one entry of the mailbox, or all of them. Their messages stay.
  result<void> erase(write_transaction& txn, mailbox_id mailbox, std::optional<trash_id> entry = {}) const;
  // Reads the entries of one mailbox, or of all, in the order of their mailboxes.
  [[nodiscard]] result<std::vector<trash_entry>> read(MDB_txn* txn,
                                                      std::optional<mailbox_id> mailbox = {}) const;
  // Reads the same records as `read`, but does not merge the parts of an entry.
  [[nodiscard]] result<std::vector<trash_entry>> read_parts(MDB_txn* txn,
                                                            std::optional<mailbox_id> mailbox) const;

private:
  table_id table_ = 0;
};

// A part is sent between nodes as the content of its record, which contains neither its mailbox nor its id.
[[nodiscard]] std::string encode_bin_part(const trash_entry& part);
[[nodiscard]] result<trash_entry> decode_bin_part(std::span<const std::byte> bytes);

// Decodes one record, or returns what is wrong with it.
[[nodiscard]] result<trash_entry> read_bin_record(const cursor::item& item);

}  // namespace posthorn
