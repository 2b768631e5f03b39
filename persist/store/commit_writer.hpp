// Writes a commit_request into a transaction, table by table.
//
// Threads   the committer's, for the time of one transaction.
#pragma once

#include "base/result.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/segments/segment_writer.hpp"
#include "persist/tables/commit_request.hpp"
#include "persist/tables/pending_erasures.hpp"
#include "persist/tables/store_tables.hpp"

#include <cstddef>
#include <functional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

class commit_writer {
public:
  // `erased_max`: how many records it erases itself. All others become pending erasures. `at_point` may be empty: see
  // store_settings.
  commit_writer(write_transaction& txn, const store_tables& tables, pending_erasures& erasures,
                segment_writer& segments, std::size_t erased_max,
                const std::function<void(std::string_view)>& at_point) noexcept
      : txn_{txn},
        tables_{tables},
        erasures_{erasures},
        segments_{segments},
        erased_max_{erased_max},
        at_point_{at_point} {}

  result<void> write(const commit_request& request);

private:
  using mailbox_writes = std::span<const mailbox_write>;

  result<void> write_topology(const topology_write& write);
  result<void> write_change(const std::string& vhost, const exchange_added& change);
  result<void> write_change(const std::string& vhost, const exchange_removed& change);
  result<void> write_change(const std::string& vhost, const queue_added& change);
  result<void> write_change(const std::string& vhost, const queue_removed& change);
  result<void> write_change(const std::string& vhost, const binding_added& change);
  result<void> write_change(const std::string& vhost, const binding_removed& change);
  result<void> erase_removed(mailbox_id mailbox);
  result<void> put_definition(table_id table, std::span<const std::byte> key, std::uint64_t id,
                              std::span<const std::byte> bytes);
  result<void> write_parts(std::span<const part_write> parts);
  result<void> write_messages(mailbox_writes mailboxes);
  result<void> write_actors(mailbox_writes mailboxes);
  result<void> write_partitions(mailbox_writes mailboxes);
  result<void> write_erasures(mailbox_writes mailboxes);
  result<void> erase_range(cursor& messages, mailbox_id mailbox, sequence_range range);

  void reached(std::string_view point) const {
    if (at_point_) [[unlikely]]
      at_point_(point);
  }

  write_transaction& txn_;
  const store_tables& tables_;
  pending_erasures& erasures_;
  segment_writer& segments_;
  std::vector<mailbox_id> removed_partitions_;  // also coordinators; they are erased after the batches
  std::size_t erased_max_;
  std::span<const mailbox_id> erased_later_;  // of the topology that is being written
  const std::function<void(std::string_view)>& at_point_;
};

}  // namespace posthorn
