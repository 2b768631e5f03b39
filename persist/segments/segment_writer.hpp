// Changes segment files and their table together. Files are synced before the transaction that records their new
// sizes commits, and dropped after the one that erases them.
//
// Threads   the committer's, except for `files`.
// Errors    those of the store.
#pragma once

#include "persist/segments/segment_output.hpp"
#include "persist/segments/segment_table.hpp"
#include "persist/tables/store_tables.hpp"

#include <functional>

namespace posthorn {

class segment_writer {
public:
  // `at_point` may be empty: see store_settings.
  segment_writer(const std::filesystem::path& directory, bool syncs, const store_tables& tables,
                 const std::function<void(std::string_view)>& at_point)
      : files_{directory, syncs}, tables_{tables}, at_point_{at_point} {}

  [[nodiscard]] segment_files& files() noexcept { return files_; }

  // The bodies must stay valid until the transaction ends. If the appends are synced in their files already,
  // `checksums` is the result of `store::write_ahead`.
  result<void> apply(write_transaction& txn, const log_change& change,
                     std::span<const std::uint64_t> checksums = {});
  // These two also work if records or files are damaged.
  result<void> drop(write_transaction& txn, const segment_id& id);
  result<void> drop_all(write_transaction& txn, mailbox_id partition);
  // Gives `to`, which has no segments, those of `from`.
  result<void> link_all(write_transaction& txn, mailbox_id from, mailbox_id to);

  // Every transaction of the store ends with these.
  result<void> before_commit();
  void after_transaction(bool is_committed);

  // Cuts all files to their recorded sizes, and drops the unrecorded ones. It opens no other file.
  result<void> trim_files(MDB_txn* txn);

private:
  result<std::uint64_t> write_to_file(mailbox_id partition, const segment_record& next);
  void reached(std::string_view point) const;

  segment_files files_;
  const store_tables& tables_;
  const std::function<void(std::string_view)>& at_point_;
  // These belong to the current transaction.
  std::optional<segment_output> output_;
  std::set<segment_id> dropped_;
  bool has_appended_ = false;
};

}  // namespace posthorn
