// The records in which a coordinator stores transactions. They are encoded like those of group_records.hpp.
//
//   "kt", number   format 1, a transactional id with its producer and its unfinished transactions
//   "kq", number   format 1, producer, group id, topic id, partition, and an offset that awaits its transaction
//   "kp", producer the transaction in which the coordinator's groups take part (participant_table.hpp)
//   "ku"           format 1, the mailbox's last used sequence, and the date of the last loss of records
#pragma once

#include "mailbox/kafka/group_bytes.hpp"
#include "mailbox/kafka/group_records.hpp"
#include "mailbox/kafka/transaction_steps.hpp"

#include <map>
#include <optional>

namespace posthorn::kafka {

inline constexpr std::string_view transaction_key_prefix = "kt", pending_offset_key_prefix = "kq",
                                  coordinator_gap_key = "ku";

struct stored_transaction {
  std::int64_t serial = 0, began_at = 0;
  std::int16_t epoch = 0;
  // Each has the number of writes that it reported to the check. There is at least one.
  std::map<participant_name, std::int64_t> participants{};
};

struct stored_transactional_id {
  std::string id{};
  producer_identity producer{};
  producer_identity previous{};  // This producer may still ask for the current epoch.
  producer_identity ended_by{};  // The producer of the last decided transaction.
  bool was_committed = false;    // The outcome of that transaction.
  bool is_retired = false;       // Records were lost, so epochs and serials of this producer id may repeat.
  std::int32_t timeout = 0;
  std::int64_t last_serial = 0, last_aborted = 0, used_at = 0;
  std::optional<stored_transaction> open{};    // It is undecided.
  std::optional<stored_transaction> ending{};  // It is decided, and some participants may not know that.
};

struct pending_offset {
  std::int64_t producer = 0;
  std::string group{}, topic{};
  topic_id id{};
  partition_offset value{};
};

// A restore, promotion or recovery leaves a gap in the sequences of a mailbox: mailbox/queue/stream_gap.hpp.
struct coordinator_gap {
  std::uint64_t used = 0;
  std::int64_t date = 0;
};

// Returns true for the four kinds of record above.
[[nodiscard]] bool is_transaction_key(std::string_view key) noexcept;
[[nodiscard]] std::string numbered_record_key(std::string_view prefix, std::uint64_t number);
[[nodiscard]] std::string transaction_record_value(const stored_transactional_id& stored);
[[nodiscard]] std::string pending_offset_value(const pending_offset& offset);
[[nodiscard]] std::string coordinator_gap_value(const coordinator_gap& gap);

// These return nullopt if the input is malformed.
[[nodiscard]] std::optional<std::uint64_t> number_in_record_key(std::string_view prefix,
                                                                std::string_view key);
[[nodiscard]] std::optional<stored_transactional_id> read_transactional_id(std::string_view value);
[[nodiscard]] std::optional<pending_offset> read_pending_offset(std::string_view value);
[[nodiscard]] std::optional<coordinator_gap> read_coordinator_gap(std::string_view value);

// The messages between nodes use these, too.
void write_producer_identity(group_bytes_writer& out, const producer_identity& producer);
void write_participant_name(group_bytes_writer& out, const participant_name& name);
[[nodiscard]] producer_identity read_producer_identity(group_bytes_reader& in) noexcept;
[[nodiscard]] participant_name read_participant_name(group_bytes_reader& in);

}  // namespace posthorn::kafka
