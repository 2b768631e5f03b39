// The requests and replies of a two-phase commit, and their encoding between nodes. Any request may be repeated.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/refusal.hpp"
#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/transaction_records.hpp"

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::two_phase_commit {

// The values of both enumerations travel between nodes.
enum class commit_step : std::uint8_t {
  prepare,  // A participant holds the answered messages, and reserves capacity for the published ones.
  decide,   // The coordinator does the same, and writes the transaction.
  inquire,  // The coordinator replies with the outcome, and aborts the transaction if it has none.
  commit,   // A participant applies its answers.
  abort,    // A participant ends its holds and reservations.
  release,  // A participant ends its reservations.
};
enum class reply_status : std::uint8_t {
  unavailable,  // This node does not serve the journal or one of its mailboxes now. The request had no effect.
  busy,         // The journal applies backpressure, or works on an earlier copy. The request had no effect.
  refused,      // This copy of the request has failed, but another one may succeed.
  done,
  reserved,  // The participant is prepared, and needs a `release`.
  committed,
  aborted,
};

struct commit_target {
  mailbox_id id{};
  std::string name;
  std::vector<message_size> sizes{};
  std::vector<envelope_ptr> messages{};  // Only `decide` has them.
};

struct commit_request {
  commit_step step{};
  part_record part{};  // It names the transaction, and has the answers for the receiver's queues.
  std::vector<journal_key> participants{};  // These other journals have prepared answers.
  std::vector<commit_target> targets{};
};

struct commit_reply {
  reply_status status{};
  refusal why{};
};

// The messages travel beside the bytes, in the order of their targets.
[[nodiscard]] std::string encode_request(const commit_request& request);
[[nodiscard]] result<commit_request> decode_request(std::string_view bytes,
                                                    std::span<const envelope_ptr> messages);
[[nodiscard]] std::string encode_reply(const commit_reply& reply);
[[nodiscard]] result<commit_reply> decode_reply(std::string_view bytes);

}  // namespace posthorn::two_phase_commit
