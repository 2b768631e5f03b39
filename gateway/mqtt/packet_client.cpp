#include "gateway/mqtt/packet_client.hpp"

#include "gateway/mqtt/packet_fields.hpp"

#include <array>

namespace posthorn::mqtt {

void append_connect(std::string& out, const connect_packet& packet) {
  std::string body;
  append_string(body, packet.version == protocol_version::v31 ? "MQIsdp" : "MQTT");
  body.push_back(static_cast<char>(packet.version));
  body.push_back(static_cast<char>((packet.user ? 0x80U : 0U) | (packet.password ? 0x40U : 0U) |
                                   (packet.clean_start ? 2U : 0U)));
  big_endian::append(body, packet.keep_alive);
  if (packet.version == protocol_version::v5) {
    std::string properties;
    append_number_property(properties, property_id::session_expiry, packet.session_expiry);
    append_number_property(properties, property_id::receive_maximum, packet.receive_maximum);
    append_varint(body, properties.size());
    body += properties;
  }
  append_string(body, packet.client_id);
  if (packet.user) append_string(body, *packet.user);
  if (packet.password) append_string(body, *packet.password);
  append_fixed_header(out, packet_type::connect, body.size());
  out += body;
}

void append_subscribe(std::string& out, protocol_version version, std::uint16_t packet_id,
                      const subscription_request& request) {
  const bool is_v5 = version == protocol_version::v5;
  append_fixed_header(out, packet_type::subscribe, (is_v5 ? 6 : 5) + request.filter.size());
  big_endian::append(out, packet_id);
  if (is_v5) append_varint(out, 0);
  append_string(out, request.filter);
  out.push_back(static_cast<char>(is_v5 ? byte_of(request.options) : request.options.qos));
}

void append_pingreq(std::string& out) { append_fixed_header(out, packet_type::pingreq, 0); }
void append_client_disconnect(std::string& out) { append_fixed_header(out, packet_type::disconnect, 0); }

std::optional<connack_packet> decode_connack(const frame& packet, protocol_version version) {
  constexpr std::array return_codes{reason::success,
                                    reason::unsupported_protocol_version,
                                    reason::client_identifier_not_valid,
                                    reason::server_unavailable,
                                    reason::bad_user_name_or_password,
                                    reason::not_authorized};
  wire_reader in{packet.body};
  connack_packet out{.session_present = (in.byte() & 1U) != 0};
  const auto code = in.byte();
  out.code = code < return_codes.size() ? return_codes[code] : static_cast<reason>(code);
  // A server without version 5 rejects it in the older format, which has no properties.
  wire_reader items{in.empty() ? std::string_view{} : in.property_list(version)};
  while (!items.empty()) {
    const auto item = read_property(items);
    if (item.id == property_id::receive_maximum)
      out.receive_maximum = static_cast<std::uint16_t>(item.number);
    if (item.id == property_id::reason_string) out.text = item.text;
  }
  if (packet.type() != packet_type::connack || in.error() || items.error()) return std::nullopt;
  return out;
}

std::optional<reason> decode_suback(const frame& packet, protocol_version version) {
  wire_reader in{packet.body};
  in.take(2);
  in.property_list(version);
  const auto code = static_cast<reason>(in.byte());
  if (packet.type() != packet_type::suback || in.error()) return std::nullopt;
  return code;
}

}  // namespace posthorn::mqtt
