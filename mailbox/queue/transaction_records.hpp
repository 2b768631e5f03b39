// The records that make a transaction over queues atomic. Each journal keeps its own in `receipts_of(group)`.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/held_answer.hpp"

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn {

class encryptor;
class key_ring;

// A running commit occupies one slot of its client's node. Within a slot, a higher id supersedes all lower ones.
struct transaction_id {
  node_number node{};
  std::uint32_t slot = 0;
  std::uint64_t incarnation = 0, number = 0;

  friend auto operator<=>(const transaction_id&, const transaction_id&) = default;
};

// The values are stored.
enum class transaction_outcome : std::uint8_t { unknown = 0, committed = 1, aborted = 2 };

struct queue_answers {
  mailbox_id queue{};
  std::string name{};
  std::vector<held_answer> answers{};
};

// The last outcome that a coordinator has decided for a slot.
struct slot_record {
  transaction_id id{};
  transaction_outcome is{};
};
// The coordinator keeps this for a committed transaction until all participants have applied their parts.
struct decision_record {
  transaction_id id{};
  std::string vhost{};
  std::int64_t since = 0;
  std::vector<journal_key> participants{};
};
// The acks and rejects that a participant has prepared. No consumer gets their messages while the record exists.
struct part_record {
  transaction_id id{};
  std::string vhost{};
  std::int64_t since = 0;
  journal_key coordinator{};
  bool is_committed = false;
  std::vector<queue_answers> queues{};
};
using transaction_record = std::variant<slot_record, decision_record, part_record>;

[[nodiscard]] constexpr bool is_transaction_key(std::string_view key) noexcept {
  return key.starts_with("tx/");
}
// The key depends only on the record's type and id.
[[nodiscard]] std::string key_of(const transaction_record& record);
[[nodiscard]] std::string value_of(transaction_record record);
// Returns `corrupted` unless the two functions above have made these bytes.
[[nodiscard]] result<transaction_record> read_transaction_record(std::string_view key,
                                                                 std::string_view value);

// The annotations of rejected messages are the only content in these records. See encrypted_annotations.hpp.
void encrypt_annotations(part_record& part, encryptor& cipher);
[[nodiscard]] result<void> decrypt_annotations(part_record& part, const key_ring& keys);

}  // namespace posthorn
