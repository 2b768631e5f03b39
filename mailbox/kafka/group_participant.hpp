// The transactions in which the groups of one coordinator take part. Every change also goes into `changes`, for the
// store. Dates are cluster time in milliseconds.
//
// A delayed TxnOffsetCommit could join the producer's next transaction. The client has abandoned the connection of
// such a request. Therefore a request on another connection counts only when it is repeated.
#pragma once

#include "mailbox/kafka/group_records.hpp"
#include "mailbox/kafka/participant_table.hpp"

namespace posthorn::kafka {

class group_participant {
public:
  // Returns false if the record is malformed.
  [[nodiscard]] bool restore(std::string_view value);
  // The coordinator lost records at this date. If the loss `is_new`, no open transaction can pass its check.
  void note_gap(std::int64_t date, bool is_new, group_records& changes);

  [[nodiscard]] participant_entry::outcome on(const step_request& request, std::int64_t date,
                                              group_records& changes);
  // Counts a request with offsets, or returns its error.
  [[nodiscard]] error_code admit(const transaction_sender& from, group_records& changes);
  void forget_closed(std::int64_t date, group_records& changes);

  [[nodiscard]] const participant_table& table() const noexcept { return table_; }

private:
  struct sender {
    std::optional<std::uint64_t> connection{};
    std::int16_t epoch = INT16_MAX;  // The epoch of its last transaction, if that is known.
    bool is_first_in_epoch = false;  // No earlier transaction can have a delayed request.
  };

  void put(const participant_entry& entry, group_records& changes);

  participant_table table_;
  std::map<std::int64_t, sender> senders_;  // It only has producers of the table, and is not stored.
  std::int64_t gap_at_ = 0;
};

}  // namespace posthorn::kafka
