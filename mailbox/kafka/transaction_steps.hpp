// The messages between the coordinator of a transaction and its participants: partitions and group coordinators.
//
// Each transaction has a serial, which starts at 1 and grows for each producer id. Clients never see it. With the
// serial, a participant recognizes steps that are late or repeated.
#pragma once

#include "mailbox/routing/topic_definition.hpp"

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn::kafka {

struct producer_identity {
  std::int64_t id = -1;
  std::int16_t epoch = -1;

  friend auto operator<=>(const producer_identity&, const producer_identity&) = default;
};

// Returns a hash that ties a producer id to its transactional id. Permissions name only the transactional id, so
// a participant compares the hash of each write with that of the open transaction.
[[nodiscard]] std::int64_t transaction_owner(std::string_view transactional_id, std::int64_t producer);

// The topic of a group coordinator is `groups_topic`.
struct participant_name {
  std::string topic{};
  topic_id id{};
  std::int32_t index = 0;

  friend auto operator<=>(const participant_name&, const participant_name&) = default;
};

// A participant sends `inquire`, and the coordinator sends the others.
enum class transaction_step : std::uint8_t { open, check, commit, abort, inquire };

// Times are cluster time in milliseconds.
struct step_request {
  transaction_step step{};
  producer_identity producer{};
  std::int64_t serial = 0;
  std::int64_t deadline = 0;
  std::int64_t count = 0;  // A commit repeats the count that the participant reported to the check.
  // If the participant has lost records since this time, the check fails. It is 0 in an `open` that has certainly
  // never been acknowledged, because the producer has then written nothing that could be lost.
  std::int64_t began_at = 0;
  std::int32_t coordinator = 0;
  std::int64_t owner = 0;  // From `transaction_owner`.

  friend bool operator==(const step_request&, const step_request&) = default;
};

enum class step_result : std::uint8_t { wait, done, lost, full, committed, aborted };

struct step_reply {
  step_result result = step_result::wait;
  std::int64_t count = 0;

  friend bool operator==(const step_reply&, const step_reply&) = default;
};

// The producer's batches from the offset `first` up to its abort marker are aborted.
struct aborted_range {
  std::int64_t producer = 0, first = 0, marker = 0;

  friend bool operator==(const aborted_range&, const aborted_range&) = default;
};

struct producer_description {
  producer_identity producer{};
  std::int32_t last_sequence = -1;
  std::int32_t coordinator = -1;   // It is -1 unless a transaction is open.
  std::int64_t seen_at = -1;       // In milliseconds since 1970.
  std::int64_t first_offset = -1;  // It is -1 unless an open transaction has records.
};

}  // namespace posthorn::kafka
