// Converts AMQP 1.0 messages to envelopes and back (docs/broker/protocols.md, "Messages").
//
// Threads   pure functions.
#pragma once

#include "gateway/amqp10/performatives.hpp"
#include "mailbox/message/amqp10_sections.hpp"
#include "mailbox/message/envelope.hpp"

namespace posthorn::amqp10 {

// Marks the messages of a connection that has a link with the no-local filter.
inline constexpr std::string_view publisher_header = "x-amqp10-publisher";
inline constexpr std::string_view delivery_time_annotation = "x-opt-delivery-time";

struct publish_context {
  std::string_view exchange{}, routing_key{};
  std::int64_t date = 0;         // milliseconds since 1970
  std::string_view publisher{};  // the value of `publisher_header`, if not empty
};

// `message` comes from `parse_message`. An error is an amqp:invalid-field. The caller validates the user-id.
[[nodiscard]] result<envelope_ptr> envelope_of(const message_sections& message,
                                               const publish_context& context);

struct delivery_context {
  bool first_acquirer = true;
  std::uint32_t delivery_count = 0;
};

// Encodes a message for a consumer. `properties` are the envelope's, with any headers that the queue adds to this
// delivery. `buffer` is overwritten, and the result points into it and into the envelope.
[[nodiscard]] payload_parts encode_message(std::string& buffer, const envelope& message,
                                           std::span<const std::byte> properties,
                                           const delivery_context& context);

// Returns the time that x-opt-delivery-time names in a map of annotations, in milliseconds since 1970.
[[nodiscard]] std::optional<std::int64_t> delivery_time_in(const value& annotations) noexcept;

}  // namespace posthorn::amqp10
