// The encoders of gateway/mqtt/packet.hpp.
#include "gateway/mqtt/packet.hpp"

#include "base/readable_text.hpp"
#include "gateway/mqtt/packet_fields.hpp"

#include <algorithm>

namespace posthorn::mqtt {

namespace {

constexpr std::size_t reason_string_size_max = 1024;

// Returns the CONNACK return code of versions 3.1 and 3.1.1, or nullopt if they only close the connection.
std::optional<char> return_code_of(reason code) noexcept {
  switch (code) {
    case reason::success: return 0;
    case reason::unsupported_protocol_version: return 1;
    case reason::client_identifier_not_valid: return 2;
    case reason::bad_user_name_or_password: return 4;
    case reason::not_authorized:
    case reason::banned:
    case reason::bad_authentication_method: return 5;
    case reason::malformed_packet:
    case reason::protocol_error:
    case reason::topic_name_invalid:
    case reason::payload_format_invalid:
    case reason::packet_too_large: return std::nullopt;
    default: return 3;
  }
}

reason reason_for_connack(reason code) noexcept {
  switch (code) {
    case reason::server_shutting_down:
    case reason::keep_alive_timeout:
    case reason::session_taken_over:
    case reason::administrative_action: return reason::server_unavailable;
    case reason::topic_filter_invalid:
    case reason::receive_maximum_exceeded:
    case reason::topic_alias_invalid: return reason::protocol_error;
    case reason::message_rate_too_high: return reason::quota_exceeded;
    default: return code;
  }
}

reason reason_for_disconnect(reason code) noexcept {
  switch (code) {
    case reason::unsupported_protocol_version:
    case reason::client_identifier_not_valid:
    case reason::packet_identifier_in_use:
    case reason::packet_identifier_not_found: return reason::protocol_error;
    case reason::bad_user_name_or_password:
    case reason::banned: return reason::not_authorized;
    case reason::server_unavailable: return reason::server_busy;
    default: return code;
  }
}

// Appends a version 5 packet that consists of `head`, the properties, and a Reason String if that fits.
void append_explained(std::string& out, packet_type type, const std::string& head, std::string properties,
                      std::string_view text, std::uint32_t size_max) {
  const auto body_size = [&] { return head.size() + varint_size(properties.size()) + properties.size(); };
  if (!text.empty()) {
    const auto size_before = properties.size();
    append_string_property(properties, property_id::reason_string,
                           one_line(cut_between_characters(text, reason_string_size_max)));
    if (packet_size_for(body_size()) > size_max) properties.resize(size_before);
  }
  append_fixed_header(out, type, body_size());
  out += head;
  append_varint(out, properties.size());
  out += properties;
}

std::string connack_properties(const connack_packet& packet) {
  const connack_packet defaults;
  std::string out;
  if (packet.session_expiry) append_number_property(out, property_id::session_expiry, *packet.session_expiry);
  if (packet.server_keep_alive)
    append_number_property(out, property_id::server_keep_alive, *packet.server_keep_alive);
  if (packet.receive_maximum != defaults.receive_maximum)
    append_number_property(out, property_id::receive_maximum, packet.receive_maximum);
  if (packet.maximum_packet_size < defaults.maximum_packet_size)
    append_number_property(out, property_id::maximum_packet_size, packet.maximum_packet_size);
  if (packet.topic_alias_maximum != 0)
    append_number_property(out, property_id::topic_alias_maximum, packet.topic_alias_maximum);
  if (!packet.assigned_client_id.empty())
    append_string_property(out, property_id::assigned_client_id, packet.assigned_client_id);
  return out;
}

void append_code_list(std::string& out, packet_type type, protocol_version version, std::uint16_t packet_id,
                      std::span<const reason> codes) {
  const bool is_v5 = version == protocol_version::v5;
  append_fixed_header(out, type, (is_v5 ? 3 : 2) + codes.size());
  big_endian::append(out, packet_id);
  if (is_v5) append_varint(out, 0);
  for (const auto code : codes)
    out.push_back(static_cast<char>(is_v5 || !is_error(code) ? code : reason::unspecified_error));
}

std::size_t publish_properties_size(const publish_packet& packet, const delivery_properties& added) noexcept {
  auto size =
      packet.message.properties.size() + (added.message_expiry ? 5 : 0) + (packet.topic_alias != 0 ? 3 : 0);
  for (const auto id : added.subscription_ids) size += id == 0 ? 0 : 1 + varint_size(id);
  return size;
}

void append_publish_properties(std::string& out, const publish_packet& packet,
                               const delivery_properties& added) {
  out.append(packet.message.properties);
  if (added.message_expiry) append_number_property(out, property_id::message_expiry, *added.message_expiry);
  if (packet.topic_alias != 0) append_number_property(out, property_id::topic_alias, packet.topic_alias);
  for (const auto id : added.subscription_ids) {
    if (id == 0) continue;
    out.push_back(static_cast<char>(property_id::subscription_id));
    append_varint(out, id);
  }
}

}  // namespace

void append_connack(std::string& out, protocol_version version, const connack_packet& packet,
                    std::uint32_t size_max) {
  const auto code = reason_for_connack(packet.code);
  const char flags = packet.session_present && !is_error(code) && version != protocol_version::v31 ? 1 : 0;
  if (version == protocol_version::v5) {
    append_explained(out, packet_type::connack, {flags, static_cast<char>(code)}, connack_properties(packet),
                     packet.text, size_max);
  } else if (const auto return_code = return_code_of(code)) {
    append_fixed_header(out, packet_type::connack, 2);
    out += {flags, *return_code};
  }
}

void append_ack(std::string& out, protocol_version version, const ack_packet& packet) {
  expects(packet.type >= packet_type::puback && packet.type <= packet_type::pubcomp,
          "the packet is an acknowledgement");
  const bool has_code = version == protocol_version::v5 && packet.code != reason::success;
  append_fixed_header(out, packet.type, has_code ? 3 : 2);
  big_endian::append(out, packet.packet_id);
  if (has_code) out.push_back(static_cast<char>(packet.code));
}

void append_suback(std::string& out, protocol_version version, std::uint16_t packet_id,
                   std::span<const reason> codes) {
  append_code_list(out, packet_type::suback, version, packet_id, codes);
}

void append_unsuback(std::string& out, protocol_version version, std::uint16_t packet_id,
                     std::span<const reason> codes) {
  append_code_list(out, packet_type::unsuback, version, packet_id,
                   version == protocol_version::v5 ? codes : codes.first(0));
}

void append_pingresp(std::string& out) { append_fixed_header(out, packet_type::pingresp, 0); }

void append_disconnect(std::string& out, protocol_version version, reason code, std::string_view text,
                       std::uint32_t size_max) {
  if (version != protocol_version::v5) return;
  append_explained(out, packet_type::disconnect, {static_cast<char>(reason_for_disconnect(code))}, {}, text,
                   size_max);
}

bool append_publish(std::string& out, protocol_version version, const publish_packet& packet,
                    const delivery_properties& added, std::uint32_t size_max) {
  const auto& message = packet.message;
  expects(message.qos <= 2, "the QoS is 0, 1 or 2");
  const bool is_v5 = version == protocol_version::v5, has_id = message.qos != 0;
  const auto properties_size = is_v5 ? publish_properties_size(packet, added) : 0;
  const auto body_size = 2 + message.topic.size() + (has_id ? 2 : 0) +
                         (is_v5 ? varint_size(properties_size) + properties_size : 0) +
                         message.payload.size();
  if (packet_size_for(body_size) > std::min(size_max, packet_size_max)) return false;
  append_fixed_header(
      out, packet_type::publish, body_size,
      (packet.dup && has_id ? 8U : 0U) | unsigned{message.qos} << 1U | (message.retain ? 1U : 0U));
  append_string(out, message.topic);
  if (has_id) big_endian::append(out, packet.packet_id);
  if (is_v5) append_varint(out, properties_size);
  if (properties_size != 0) append_publish_properties(out, packet, added);
  out.append(message.payload);
  return true;
}

}  // namespace posthorn::mqtt
