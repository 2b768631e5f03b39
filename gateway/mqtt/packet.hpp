// The packets of MQTT 3.1, 3.1.1 and 5, as a server reads and writes them.
//
// Decoding checks every rule of the specifications that needs no session state. Decoded packets contain
// views into the input. Only SUBSCRIBE and UNSUBSCRIBE allocate memory.
//
// Threads   pure functions and plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn::mqtt {

enum class protocol_version : std::uint8_t { v31 = 3, v311 = 4, v5 = 5 };

enum class packet_type : std::uint8_t {
  connect = 1,
  connack,
  publish,
  puback,
  pubrec,
  pubrel,
  pubcomp,
  subscribe,
  suback,
  unsubscribe,
  unsuback,
  pingreq,
  pingresp,
  disconnect,
  auth,
};

// The reason codes of version 5. The encoders translate them for older versions.
enum class reason : std::uint8_t {
  success = 0x00,  // also "granted QoS 0" and "normal disconnection"
  granted_qos_1 = 0x01,
  granted_qos_2 = 0x02,
  disconnect_with_will = 0x04,
  no_matching_subscribers = 0x10,
  no_subscription_existed = 0x11,
  unspecified_error = 0x80,
  malformed_packet = 0x81,
  protocol_error = 0x82,
  implementation_specific_error = 0x83,
  unsupported_protocol_version = 0x84,
  client_identifier_not_valid = 0x85,
  bad_user_name_or_password = 0x86,
  not_authorized = 0x87,
  server_unavailable = 0x88,
  server_busy = 0x89,
  banned = 0x8A,
  server_shutting_down = 0x8B,
  bad_authentication_method = 0x8C,
  keep_alive_timeout = 0x8D,
  session_taken_over = 0x8E,
  topic_filter_invalid = 0x8F,
  topic_name_invalid = 0x90,
  packet_identifier_in_use = 0x91,
  packet_identifier_not_found = 0x92,
  receive_maximum_exceeded = 0x93,
  topic_alias_invalid = 0x94,
  packet_too_large = 0x95,
  message_rate_too_high = 0x96,
  quota_exceeded = 0x97,
  administrative_action = 0x98,
  payload_format_invalid = 0x99,
  use_another_server = 0x9C,
  connection_rate_exceeded = 0x9F,
  maximum_connect_time = 0xA0,
};

[[nodiscard]] constexpr bool is_error(reason code) noexcept { return code >= reason::unspecified_error; }
[[nodiscard]] constexpr reason granted(std::uint8_t qos) noexcept { return static_cast<reason>(qos); }
// Returns "3.1", "3.1.1" or "5.0".
[[nodiscard]] std::string_view version_name(protocol_version version) noexcept;

// The largest packet that the protocol can express, with its fixed header.
inline constexpr std::uint32_t packet_size_max = 268'435'455 + 5;
// The limit for the properties of one packet. It keeps a message's properties within an envelope's limits.
inline constexpr std::size_t property_list_size_max = std::size_t{1} << 20;
inline constexpr std::size_t client_id_size_max = 230;
inline constexpr std::size_t filters_per_packet_max = 65'535;

// A violation of the protocol, which ends the connection.
struct violation {
  reason code = reason::malformed_packet;
  std::string_view text{};  // a string literal
};

struct frame {
  enum class state : std::uint8_t { complete, incomplete, invalid };

  state status = state::incomplete;
  std::uint8_t first_byte = 0;  // the type and the flags
  std::size_t size = 0;         // of the whole packet; 0 while its fixed header is incomplete
  std::string_view body{};      // everything after the fixed header, or as much of it as has arrived
  violation error{};            // set if the status is `invalid`

  [[nodiscard]] packet_type type() const noexcept { return static_cast<packet_type>(first_byte >> 4U); }
};

// Finds the first packet. A packet of more than `size_max` bytes is invalid as soon as its length is known.
[[nodiscard]] frame next_frame(std::string_view input, std::size_t size_max) noexcept;
[[nodiscard]] inline frame next_frame(std::span<const std::byte> input, std::size_t size_max) noexcept {
  return next_frame(std::string_view{reinterpret_cast<const char*>(input.data()), input.size()}, size_max);
}

// What a PUBLISH and a will have in common.
struct application_message {
  std::string_view topic{};  // empty only in a PUBLISH with a topic alias
  std::string_view payload{};
  std::string_view properties{};  // the checked property list, without its length
  std::uint8_t qos = 0;
  bool retain = false;
};

struct connect_packet {
  protocol_version version = protocol_version::v311;
  bool clean_start = true;
  std::uint16_t keep_alive = 0;  // seconds
  std::string_view client_id{};  // empty: the server assigns one
  std::optional<std::string_view> user{}, password{};
  std::optional<application_message> will{};
  std::uint32_t will_delay = 0;      // seconds
  std::uint32_t session_expiry = 0;  // seconds; always 0 before version 5
  std::uint16_t receive_maximum = 65'535;
  std::uint32_t maximum_packet_size = packet_size_max;
  std::uint16_t topic_alias_maximum = 0;
  bool wants_problem_information = true;
  std::optional<std::string_view> authentication_method{};
  bool is_bridge = false;  // The protocol level has its top bit set [mqtt 22].
};

struct publish_packet {
  application_message message{};
  std::uint16_t packet_id = 0;    // 0 with QoS 0
  std::uint16_t topic_alias = 0;  // 0: none
  bool dup = false;
};

// PUBACK, PUBREC, PUBREL or PUBCOMP.
struct ack_packet {
  packet_type type = packet_type::puback;
  std::uint16_t packet_id = 0;
  reason code = reason::success;
};

enum class retain_handling : std::uint8_t { send, send_if_new, never };

struct subscription_options {
  std::uint8_t qos = 0;
  bool no_local = false;
  bool retain_as_published = false;
  retain_handling retained = retain_handling::send;

  friend bool operator==(const subscription_options&, const subscription_options&) = default;
};

// Convert between the options and their byte in SUBSCRIBE. `options_of` returns nullopt for an invalid byte.
[[nodiscard]] std::uint8_t byte_of(const subscription_options& options) noexcept;
[[nodiscard]] std::optional<subscription_options> options_of(std::uint8_t byte) noexcept;

struct subscription_request {
  std::string_view filter{};  // accepted by `parse_filter`; includes a `$share/group/` prefix
  subscription_options options{};
};

struct subscribe_packet {
  std::uint16_t packet_id = 0;
  std::uint32_t subscription_id = 0;  // 0: none
  std::vector<subscription_request> requests{};
};

struct unsubscribe_packet {
  std::uint16_t packet_id = 0;
  std::vector<std::string_view> filters{};  // each is accepted by `parse_filter`
};

struct pingreq_packet {};

struct disconnect_packet {
  reason code = reason::success;
  std::optional<std::uint32_t> session_expiry{};  // seconds
};

// AUTH decodes to a violation, because the server accepts no authentication method.
using client_packet = std::variant<violation, connect_packet, publish_packet, ack_packet, subscribe_packet,
                                   unsubscribe_packet, pingreq_packet, disconnect_packet>;

// Decodes a complete frame. A CONNECT states its own version, so `version` does not apply to it.
[[nodiscard]] client_packet decode(const frame& packet, protocol_version version);

// Returns the version in which to reject an invalid or incomplete CONNECT; 3.1.1 if it states no known one.
[[nodiscard]] protocol_version version_of_connect(const frame& packet) noexcept;

// Only version 5 sends the fields after `session_present`. Fields at their defaults are left out.
struct connack_packet {
  reason code = reason::success;
  bool session_present = false;
  std::optional<std::uint32_t> session_expiry{};
  std::optional<std::uint16_t> server_keep_alive{};
  std::uint16_t receive_maximum = 65'535;
  std::uint32_t maximum_packet_size = packet_size_max;
  std::uint16_t topic_alias_maximum = 0;
  std::string_view assigned_client_id{};
  std::string_view text{};  // the Reason String
};

// The encoders append to `out`. A Reason String may contain any bytes: it is made printable, and left out if
// the packet would exceed `size_max`, the client's Maximum Packet Size.

// Before version 5, a malformed CONNECT has no return code, so nothing is appended for it.
void append_connack(std::string& out, protocol_version version, const connack_packet& packet,
                    std::uint32_t size_max = packet_size_max);
// Before version 5 the code is left out, so the caller must close the connection instead of sending an error.
void append_ack(std::string& out, protocol_version version, const ack_packet& packet);
void append_suback(std::string& out, protocol_version version, std::uint16_t packet_id,
                   std::span<const reason> codes);
void append_unsuback(std::string& out, protocol_version version, std::uint16_t packet_id,
                     std::span<const reason> codes);
void append_pingresp(std::string& out);
// Appends nothing before version 5. A code that only CONNACK may carry becomes the nearest one of DISCONNECT.
void append_disconnect(std::string& out, protocol_version version, reason code, std::string_view text = {},
                       std::uint32_t size_max = packet_size_max);

// The properties of a PUBLISH that differ between the deliveries of one message.
struct delivery_properties {
  std::optional<std::uint32_t> message_expiry{};      // seconds
  std::span<const std::uint32_t> subscription_ids{};  // zeros are skipped
};

// Returns false, and appends nothing, if the packet would exceed `size_max`.
bool append_publish(std::string& out, protocol_version version, const publish_packet& packet,
                    const delivery_properties& added = {}, std::uint32_t size_max = packet_size_max);

}  // namespace posthorn::mqtt
