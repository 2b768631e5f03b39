// The table `deliveries`: which messages of a mailbox were delivered before, and how often that failed. While the node
// runs, there is a record for each message that came back; a stop in order leaves one of the whole mailbox, which counts
// before them. docs/internals/store.md has both.
//
// Threads   all but the reads belong to the committer, as all writing does.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/past_deliveries.hpp"
#include "persist/lmdb/transaction.hpp"

#include <cstddef>
#include <functional>
#include <map>
#include <span>
#include <vector>

namespace posthorn {

class past_deliveries_table {
public:
  using content = std::map<mailbox_id, past_deliveries>;

  result<void> open(const write_transaction& txn);
  // Writes the record of a whole mailbox. One that is `interrupted` has none, so that erases it.
  result<void> write(write_transaction& txn, mailbox_id mailbox, const past_deliveries& known) const;
  // `note` writes records of single messages, as they are now. `forget` erases them, which makes room.
  result<void> note(write_transaction& txn, mailbox_id mailbox,
                    std::span<const past_deliveries::returned_message> counts) const;
  result<void> forget(write_transaction& txn, mailbox_id mailbox,
                      std::span<const past_deliveries::returned_message> counts) const;
  // Erases up to `count_max` records of the messages of a mailbox that is gone.
  result<void> forget(write_transaction& txn, mailbox_id mailbox, std::size_t count_max) const;
  // `read` leaves out the mailboxes for which `skips` returns true, unless they have the record of a whole mailbox.
  using mailbox_test = std::function<bool(mailbox_id)>;
  [[nodiscard]] result<content> read(MDB_txn* txn, const mailbox_test& skips = nullptr) const;
  // Erases all records of these mailboxes.
  result<void> erase(write_transaction& txn, const content& known) const;
  // Returns the records of single messages, in order.
  [[nodiscard]] result<std::vector<past_deliveries::returned_message>> read_notes(MDB_txn* txn,
                                                                                  mailbox_id mailbox,
                                                                                  sequence_range where) const;

private:
  table_id table_ = 0;
};

// Reads one record, of a mailbox or of one message, or says what is wrong with it.
[[nodiscard]] result<past_deliveries> read_past_deliveries(std::span<const std::byte> key,
                                                           std::span<const std::byte> value);

}  // namespace posthorn
