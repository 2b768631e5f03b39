// One replicated mailbox at one moment: what a transaction sees of it, under what is not written yet.
//
// Threads   an object belongs to the thread of its transaction.
#pragma once

#include "persist/replicas/unwritten_group.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/pending_erasures.hpp"
#include "persist/tables/replica_tables.hpp"

namespace posthorn {

// The tables as they were when it was made.
struct store_snapshot {
  read_transaction txn;
  const store_tables& tables;
  const pending_erasures& erasures;

  [[nodiscard]] replica_tables read() const noexcept { return {txn.handle(), tables}; }
};

class replica_view {
public:
  // A visit answers whether to go on.
  using visitor = std::function<bool(sequence, message_record&)>;

  replica_view(const store_snapshot& stored, const mailbox_extract& unwritten) noexcept
      : stored_{stored},
        unwritten_{unwritten},
        id_{unwritten.id},
        is_dropped_{unwritten.delta.dropped_by != 0} {}

  [[nodiscard]] result<void> each_message(sequence_range where, const visitor& visit) const;
  [[nodiscard]] result<void> each_outline(sequence up_to,
                                          const std::function<void(const message_outline&)>& visit) const;
  [[nodiscard]] result<sequence> used() const;
  // Some of them may be those of messages that are gone.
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
