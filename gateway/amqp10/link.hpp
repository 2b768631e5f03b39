// The state of a link. Its session (session.hpp) changes it.
//
//   attaching --accept_link--> attached --fail_link--> detached
//
// A link keeps its handle until the client has detached it too.
#pragma once

#include "base/ring.hpp"
#include "broker/messages.hpp"
#include "gateway/amqp10/flow_control.hpp"
#include "gateway/amqp10/terminus.hpp"

#include <memory>

namespace posthorn::amqp10 {

// The fields that the frames of one incoming delivery have in common.
struct incoming_delivery {
  std::uint32_t id = 0, format = 0;
  bool is_settled = false;
  std::optional<std::uint64_t> transaction{};
};

// The client sends on this link.
struct incoming_link {
  receive_window credit;
  std::uint32_t granted = 0;  // the credit in the latest flow
  bool is_coordinator = false;
  std::optional<incoming_delivery> partial;  // More of its frames follow.
  std::string payload;                       // of `partial`
};

struct outgoing_message {
  payload_parts rest;
  std::uint64_t tag = 0;            // the channel's; 0 if no queue expects an outcome
  std::optional<std::uint32_t> id;  // set with its first frame
  // While the message waits, these own the bytes of `rest`.
  envelope_ptr source;
  std::string buffer;
};

// The node sends on this link.
struct outgoing_link {
  link_credit credit;
  std::optional<consumer_id> consumer;
  outcome default_outcome = outcome::released;
  bool reads_quorum_queue = false;
  bool prefetches = false;       // The client has granted credit for several messages at once.
  bool closes_in_order = false;  // The client is closing the link without an error.
  std::uint32_t available = 0;
  std::optional<bool> is_active;  // only with a single active consumer
  // These wait for the session's window or for credit.
  ring<std::unique_ptr<outgoing_message>> waiting;
  // The client took back the credit for messages that cannot be requeued. The source gets none until they are sent.
  bool has_surplus = false;

  [[nodiscard]] bool is_mid_message() const noexcept { return !waiting.empty() && waiting.front()->id; }
  [[nodiscard]] std::size_t unstarted_count() const noexcept {
    return waiting.size() - (is_mid_message() ? 1 : 0);
  }
  [[nodiscard]] bool can_send() const noexcept {
    return is_mid_message() || (!waiting.empty() && credit.credit() != 0);
  }
};

struct link_endpoint {
  enum class phase : std::uint8_t { attaching, attached, detached };

  std::uint32_t handle = 0;  // Both sides use the client's.
  std::string name;
  phase at = phase::attaching;
  sender_settle_mode settle_mode = sender_settle_mode::mixed;
  std::uint64_t message_size_max = 0;  // the receiver's limit; 0 if it has none
  terminus end;
  std::variant<incoming_link, outgoing_link> role;

  [[nodiscard]] bool is_attached() const noexcept { return at == phase::attached; }
  [[nodiscard]] bool is_incoming() const noexcept { return std::holds_alternative<incoming_link>(role); }
  [[nodiscard]] bool is_management() const noexcept { return end.what == terminus::kind::management; }
  // Its messages go to queues, so alarms and backpressure apply.
  [[nodiscard]] bool publishes() const { return is_incoming() && !in().is_coordinator && !is_management(); }
  [[nodiscard]] incoming_link& in() { return std::get<incoming_link>(role); }
  [[nodiscard]] const incoming_link& in() const { return std::get<incoming_link>(role); }
  [[nodiscard]] outgoing_link& out() { return std::get<outgoing_link>(role); }
  [[nodiscard]] const outgoing_link& out() const { return std::get<outgoing_link>(role); }
};

}  // namespace posthorn::amqp10
