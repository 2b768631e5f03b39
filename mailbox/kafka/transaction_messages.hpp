// The encoding of the requests and replies that Kafka's transactions send between nodes. A reader ignores trailing
// bytes, so a later release can append fields.
#pragma once

#include "mailbox/kafka/transaction_requests.hpp"
#include "mailbox/message/ids.hpp"

namespace posthorn::kafka {

struct transaction_message {
  // These name the partition or coordinator.
  std::string vhost{}, queue{};
  mailbox_id mailbox{};
  // The index is sent: add alternatives only at the end.
  std::variant<step_request, transaction_abort, transaction_describe, transaction_list> request{};
  std::string id{};  // The transactional id, if the request needs one.
};

[[nodiscard]] std::string encode_transaction_message(const transaction_message& message);
[[nodiscard]] std::string encode_step_reply(const step_reply& reply);
[[nodiscard]] std::string encode_transaction_answer(const transaction_answer& answer);

// These return nullopt if the input is malformed.
[[nodiscard]] std::optional<transaction_message> decode_transaction_message(std::string_view bytes);
[[nodiscard]] std::optional<step_reply> decode_step_reply(std::string_view bytes);
[[nodiscard]] std::optional<transaction_answer> decode_transaction_answer(std::string_view bytes);

}  // namespace posthorn::kafka
