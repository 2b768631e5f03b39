// The table `deliveries`: which messages of a mailbox were delivered before, and how often that failed. While the node
// runs, there is a record for each message that came back; a stop in order leaves one of the whole mailbox, which counts
// before them. docs/store.md has both.
//
// Threads   all but `read` belong to the committer, as all writing does.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/past_deliveries.hpp"
#include "persist/lmdb/transaction.hpp"

#include <cstddef>
#include <map>
#include <span>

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
  result<void> clear(write_transaction& txn) const;
  [[nodiscard]] result<content> read(MDB_txn* txn) const;

private:
  table_id table_ = 0;
};

// Reads one record, of a mailbox or of one message, or says what is wrong with it.
[[nodiscard]] result<past_deliveries> read_past_deliveries(std::span<const std::byte> key,
                                                           std::span<const std::byte> value);

}  // namespace posthorn
