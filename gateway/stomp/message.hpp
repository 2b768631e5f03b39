// Converts SEND frames to envelopes, and envelopes to MESSAGE frames (docs/broker/protocols.md, "Messages").
//
// The native metadata of a STOMP message is its header lines in the escaping of STOMP 1.2, without the headers that belong to
// one frame or one delivery. This format is stored.
//
// Threads   pure functions.
#pragma once

#include "gateway/stomp/destination.hpp"
#include "mailbox/message/envelope.hpp"

namespace posthorn::stomp {

// Marks the messages of a connection that has a subscription with `activemq.noLocal`.
inline constexpr std::string_view publisher_header = "x-stomp-publisher";

struct send_context {
  std::int64_t date = 0;           // milliseconds since 1970; only `expires` needs it
  std::string_view reply_queue{};  // replaces a reply-to of /temp-queue/
  std::string_view publisher{};    // the value of `publisher_header`, if not empty
};

[[nodiscard]] result<envelope_ptr> envelope_of(const frame& send, const destination& to,
                                               const settings& config, const send_context& context);

struct delivery_context {
  version spoken = version::v1_2;
  std::string_view subscription{};  // empty if a STOMP 1.0 client gave no id
  std::string_view message_id{};
  std::string_view destination{};  // if not empty, replaces the one that the message was published to
  bool wants_ack = false, redelivered = false;
};

// `properties` are the message's, with the headers that its queue adds to this delivery.
void append_message(std::string& out, const envelope& message, std::span<const std::byte> properties,
                    const settings& config, const delivery_context& context);

}  // namespace posthorn::stomp
