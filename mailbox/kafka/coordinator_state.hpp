// The groups and transactions of one coordinator, which share its records and its timer.
#pragma once

#include "mailbox/kafka/group_table.hpp"
#include "mailbox/kafka/transaction_table.hpp"
#include "mailbox/message/ids.hpp"

namespace posthorn::kafka {

class coordinator_state {
public:
  coordinator_state(std::uint64_t group_seed, const transaction_table_settings& settings) noexcept
      : groups{group_seed}, transactions{settings} {}

  // `used` is the mailbox's last sequence, and `is_replacement` says that the mailbox replaces a lost one. Both
  // reveal a loss of records. `corrupted`: a record cannot be read, and the state must not be used.
  [[nodiscard]] result<void> restore(const group_records& stored, sequence used, bool is_replacement,
                                     const group_environment& at);

  [[nodiscard]] bool has_changes() const noexcept;
  // These records must be written together.
  [[nodiscard]] group_records take_changes();
  [[nodiscard]] std::optional<std::int64_t> next_deadline() const;
  [[nodiscard]] std::size_t size() const noexcept { return groups.size() + transactions.size(); }

  group_table groups;
  transaction_table transactions;

private:
  // It is first stored with a record of a transaction.
  std::optional<coordinator_gap> unstored_gap_;
  bool has_gap_record_ = false;
};

}  // namespace posthorn::kafka
