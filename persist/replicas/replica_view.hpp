// A point-in-time view of one replicated mailbox: what a transaction sees, overlaid with the unwritten
// changes.
//
// Threads   an object belongs to the thread of its transaction.
#pragma once

#include "base/key_ring.hpp"
#include "persist/replicas/unwritten_group.hpp"
#include "persist/segments/segment_scan.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/pending_erasures.hpp"
#include "persist/tables/replica_tables.hpp"

namespace posthorn {

// The tables as they were when the snapshot was taken.
struct store_snapshot {
  read_transaction txn;
  const store_tables& tables;
  const pending_erasures& erasures;
  const std::filesystem::path& directory;
  const key_ring& keys;

  [[nodiscard]] replica_tables read() const noexcept { return {txn.handle(), tables}; }
  [[nodiscard]] stored_segments segments() const noexcept {
    return {txn.handle(), tables.segments, directory};
  }
};

class replica_view {
public:
  // Returns false to stop the iteration.
  using visitor = std::function<bool(sequence, message_record&)>;

  replica_view(const store_snapshot& stored, const mailbox_extract& unwritten) noexcept
      : stored_{stored},
        unwritten_{unwritten},
        id_{unwritten.id},
        is_dropped_{unwritten.delta.dropped_by != 0} {}

  [[nodiscard]] result<void> each_message(sequence_range where, const visitor& visit) const;
  [[nodiscard]] result<void> each_outline(sequence_range where,
                                          const std::function<void(const message_outline&)>& visit) const;
  // Returns the spans of a stream that can be counted in place of their messages.
  [[nodiscard]] result<std::vector<stream_segment>> spans(sequence up_to) const;
  [[nodiscard]] result<sequence> used() const;
  // May include the counts of messages that were erased.
  [[nodiscard]] result<std::map<sequence, past_deliveries::returned_message>> counts(
      sequence_range where) const;
  [[nodiscard]] result<std::map<std::string, std::string>> records() const;
  [[nodiscard]] result<std::vector<trash_entry>> bin_parts() const;

private:
  [[nodiscard]] result<sequence_set> gone() const;
  [[nodiscard]] result<void> walk(sequence_range where, const sequence_set& erased,
                                  const visitor& visit) const;

  const store_snapshot& stored_;
  const mailbox_extract& unwritten_;
  mailbox_id id_;
  bool is_dropped_;
};

}  // namespace posthorn
