// The gap that a restored store leaves in the offsets of its streams: mailbox/queue/stream_gap.hpp.
//
// A copy has a marker file. Its first start records the end of each stream's gap in the table `meta`.
// Replicated streams need no such record, since their groups store the last used sequence.
//
// Threads   as the transactions.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/store/recovered_store.hpp"
#include "persist/tables/store_tables.hpp"

#include <filesystem>
#include <functional>

namespace posthorn {

result<void> mark_as_restored(const std::filesystem::path& directory);
// The broker calls this when everything that follows from the restore is stored.
result<void> remove_restored_mark(const std::filesystem::path& directory);

// Returns the last sequence of the stream's gap, or 0 if it was never restored.
[[nodiscard]] result<sequence> read_stream_gap(MDB_txn* txn, const store_tables& tables, mailbox_id stream);
// A sequence of 0 erases the record.
result<void> write_stream_gap(write_transaction& txn, const store_tables& tables, mailbox_id stream,
                              sequence end);

// Runs its argument in a write transaction, and commits that.
using transaction_runner =
    std::function<result<void>(const std::function<result<void>(write_transaction&)>&)>;
// The last step of a start. It opens new gaps if the directory is marked, raises `used` of the streams in
// `recovered` to the ends of their gaps, and erases the records of deleted streams.
result<void> recover_stream_gaps(const std::filesystem::path& directory, MDB_env* environment,
                                 const store_tables& tables, const transaction_runner& write,
                                 recovered_store& recovered);

}  // namespace posthorn
