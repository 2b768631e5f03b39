// Converts between MQTT messages and envelopes.
//
// The envelope's property list is the view for routing and for other protocols. Its `native` field contains,
// with big-endian numbers:
//
//   1 byte    QoS (bits 0 and 1) and the retain flag (bit 2)
//   8 bytes   arrival time, in milliseconds since 1970
//   8 bytes   uid
//   2 + n     topic
//   2 + n     the publisher's client id
//   the rest  the MQTT 5 properties as they arrived, except Topic Alias, Will Delay and Message Expiry
//
// The Message Expiry is stored as the property `expiration`, which limits it to ten years.
//
// Threads   pure functions.
#pragma once

#include "gateway/mqtt/packet.hpp"
#include "mailbox/message/envelope.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn::mqtt {

struct message_source {
  std::string_view exchange{};
  std::string_view publisher{};  // a client id
  std::int64_t arrived_at = 0;   // milliseconds since 1970
  std::uint64_t uid = 0;
};

// `message` comes from `decode`, with its topic alias resolved. The envelope is persistent if the QoS is 1 or 2.
// Its routing key is cut to 255 bytes.
[[nodiscard]] envelope_ptr envelope_of(const application_message& message, const message_source& source);

// Returns a copy whose expiry counts from `arrived_at`. A message of another origin is returned as it is.
[[nodiscard]] envelope_ptr with_arrival(const envelope_ptr& message, std::int64_t arrived_at);

// An envelope of any origin, as MQTT subscribers see it. The envelope must outlive the view.
struct message_view {
  const envelope* message = nullptr;
  bool is_native = false;  // false for another origin, or if `native` is invalid
  std::uint8_t qos = 0;    // without `native`: 1 if the message is persistent
  bool retain = false;
  std::string_view publisher{};  // empty without `native`
  std::uint64_t uid = 0;         // 0 without `native`
  std::int64_t arrived_at = 0;   // milliseconds since 1970; 0 without `native`
  std::int64_t expires_at = 0;   // milliseconds since 1970; 0 without an expiry or without `native`
  std::string_view native_topic{}, native_properties{};
  std::string converted_topic{};  // empty if the native topic applies

  [[nodiscard]] std::string_view topic() const noexcept {
    return converted_topic.empty() ? native_topic : std::string_view{converted_topic};
  }
};

// A routing key that differs from the native topic overrides it. Returns nullopt if the key does not translate
// to a valid topic.
[[nodiscard]] std::optional<message_view> view_of(const envelope& message);

struct delivery_fields {
  protocol_version version = protocol_version::v311;
  std::uint8_t qos = 0;
  std::uint16_t packet_id = 0;
  bool dup = false;
  bool retain = false;
  std::span<const std::uint32_t> subscription_ids{};  // zeros are skipped
  std::uint16_t topic_alias = 0;                      // 0: none
  bool omits_topic = false;                           // the client knows the alias already
  std::int64_t now = 0;                               // milliseconds since 1970
  // The queue's deadline, or 0. The earlier of this and the view's applies. If neither is set, a message with
  // an expiration is sent with all of it.
  std::int64_t expires_at = 0;
  std::uint32_t size_max = packet_size_max;
};

// Returns false, and appends nothing, if the packet would exceed `size_max`. The remaining expiry is rounded up
// to seconds. An expired message is sent with 0: dropping it is the caller's decision.
[[nodiscard]] bool append_publish(std::string& out, const message_view& view, const delivery_fields& fields);

}  // namespace posthorn::mqtt
