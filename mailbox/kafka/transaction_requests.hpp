// The requests to the coordinator of a transactional id, and their answer. Times are in milliseconds.
#pragma once

#include "mailbox/kafka/error_code.hpp"
#include "mailbox/kafka/transaction_steps.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn::kafka {

struct transaction_sender {
  producer_identity producer{};
  std::uint64_t connection = 0;  // It differs between the connections of a client.
  std::int64_t owner = 0;        // From `transaction_owner`.
};

// Fences earlier producers of this id. Answers with `producer` when their transactions have ended.
struct transaction_init {
  transaction_sender from{};
  std::int32_t timeout = 0;  // The caller has checked it.
};

// Answers when the participants accept the producer's records or offsets.
struct transaction_add {
  transaction_sender from{};
  std::vector<participant_name> participants{};
};

// Answers when the outcome is durable. The participants learn it afterwards.
struct transaction_end {
  transaction_sender from{};
  bool commits = false;
};

// An operator aborts the oldest unfinished transaction. Error 105: the id is unknown. Error 48: there is no such
// transaction, or it is committed. Error 51: its decision may have been lost, and a participant has yet to report.
struct transaction_abort {
  std::optional<producer_identity> producer{};   // If this is set, the id is ignored.
  std::vector<participant_name> participants{};  // The transaction must include each of these.
};

// Answers with one element of `transactions`, or with error 105.
struct transaction_describe {};

// Answers with the coordinator's `transactions`. The id is ignored.
struct transaction_list {
  bool only_unfinished = false;
};

using transaction_request = std::variant<transaction_init, transaction_add, transaction_end,
                                         transaction_abort, transaction_describe, transaction_list>;

enum class transaction_state : std::uint8_t {
  empty,
  ongoing,
  prepare_commit,
  prepare_abort,
  complete_commit,
  complete_abort
};

// Returns Kafka's name, such as "PrepareCommit".
[[nodiscard]] std::string_view transaction_state_name(transaction_state state) noexcept;

// If an id has two unfinished transactions, this describes the older one.
struct transaction_description {
  std::string id{};
  producer_identity producer{};
  transaction_state state{};
  std::int32_t timeout = 0;
  std::int64_t began_at = -1;  // A date in cluster time; -1 unless the transaction is unfinished.
  std::vector<participant_name>
      participants{};  // After the decision, only those that have yet to confirm it.
};

// A fenced producer gets error 90. After error 51, the caller repeats its request.
struct transaction_answer {
  error_code error{};
  producer_identity producer{};
  std::vector<transaction_description> transactions{};
};

}  // namespace posthorn::kafka
