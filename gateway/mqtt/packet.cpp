#include "gateway/mqtt/packet.hpp"

#include "gateway/mqtt/packet_fields.hpp"
#include "gateway/mqtt/topic.hpp"

#include <algorithm>
#include <array>

namespace posthorn::mqtt {

namespace {

constexpr property_set explaining_properties{property_id::reason_string, property_id::user_property};

bool has_valid_flags(const frame& packet, protocol_version version) noexcept {
  const auto required = required_flags(packet.type());
  // Version 3.1 sets DUP on a repeated PUBREL, SUBSCRIBE or UNSUBSCRIBE.
  const unsigned mask = version == protocol_version::v31 && required != 0 ? 0x07 : 0x0F;
  return packet.type() == packet_type::publish || (packet.first_byte & mask) == required;
}

std::uint16_t read_packet_id(wire_reader& in) noexcept {
  const auto id = in.number<std::uint16_t>();
  in.require(id != 0, reason::protocol_error, "the packet identifier must not be 0");
  return id;
}

void check_topic_name(wire_reader& in, std::string_view topic) noexcept {
  if (is_valid_topic(topic)) return;
  in.require(is_valid_string(topic), reason::malformed_packet, "the topic is not UTF-8, or contains U+0000");
  in.require(false, reason::topic_name_invalid, "a topic must have 1 to 4,096 bytes and no wildcards");
}

// Returns false for an unknown name or level.
bool read_protocol_version(wire_reader& in, connect_packet& to) noexcept {
  const auto name = in.binary();
  const unsigned byte = in.byte(), level = byte & 0x7FU;
  const bool is_known = (name == "MQIsdp" && level == 3) || (name == "MQTT" && (level == 4 || byte == 5));
  if (is_known) to.version = static_cast<protocol_version>(level);
  to.is_bridge = byte != level;
  return is_known;
}

void read_connect_properties(wire_reader& in, connect_packet& to) {
  constexpr property_set allowed{property_id::session_expiry,
                                 property_id::receive_maximum,
                                 property_id::maximum_packet_size,
                                 property_id::topic_alias_maximum,
                                 property_id::request_response_information,
                                 property_id::request_problem_information,
                                 property_id::user_property,
                                 property_id::authentication_method,
                                 property_id::authentication_data};
  bool has_authentication_data = false;
  read_properties(in, in.property_list(to.version), allowed, [&](const mqtt_property& item) {
    const auto two_bytes = static_cast<std::uint16_t>(item.number);
    switch (item.id) {
      case property_id::session_expiry: to.session_expiry = item.number; break;
      case property_id::receive_maximum: to.receive_maximum = two_bytes; break;
      case property_id::maximum_packet_size: to.maximum_packet_size = item.number; break;
      case property_id::topic_alias_maximum: to.topic_alias_maximum = two_bytes; break;
      case property_id::request_problem_information: to.wants_problem_information = item.number != 0; break;
      case property_id::authentication_method: to.authentication_method = item.text; break;
      case property_id::authentication_data: has_authentication_data = true; break;
      default: break;
    }
  });
  in.require(to.authentication_method || !has_authentication_data, reason::protocol_error,
             "Authentication Data needs an Authentication Method");
}

void read_will(wire_reader& in, unsigned flags, connect_packet& to) {
  constexpr auto allowed = forwarded_properties.with({property_id::message_expiry, property_id::will_delay});
  application_message will{.qos = static_cast<std::uint8_t>(flags >> 3U & 3U),
                           .retain = (flags & 0x20U) != 0};
  if ((flags & 0x04U) == 0) {
    return in.require(to.version == protocol_version::v31 || (will.qos == 0 && !will.retain),
                      reason::malformed_packet, "Will QoS or Will Retain is set without a will");
  }
  in.require(will.qos <= 2, reason::malformed_packet, "the will has QoS 3");
  will.properties = in.property_list(to.version);
  read_properties(in, will.properties, allowed, [&](const mqtt_property& item) {
    if (item.id == property_id::will_delay) to.will_delay = item.number;
  });
  will.topic = in.binary();
  check_topic_name(in, will.topic);
  will.payload = in.binary();
  to.will = will;
}

void read_credentials(wire_reader& in, unsigned flags, connect_packet& to) {
  const bool has_user = (flags & 0x80U) != 0, has_password = (flags & 0x40U) != 0;
  in.require(has_user || !has_password || to.version == protocol_version::v5, reason::malformed_packet,
             "a password needs a user name");
  // In version 3.1 the packet may end before a field that its flags announce.
  const bool may_end = to.version == protocol_version::v31;
  if (has_user && !(may_end && in.empty())) to.user = in.string();
  if (has_password && !(may_end && in.empty())) to.password = in.binary();
}

connect_packet read_connect(wire_reader& in) {
  connect_packet out;
  in.require(read_protocol_version(in, out), reason::unsupported_protocol_version,
             "the protocol is not MQTT 3.1, 3.1.1 or 5");
  const unsigned flags = in.byte();
  in.require((flags & 1U) == 0, reason::malformed_packet, "the reserved flag of CONNECT is set");
  out.clean_start = (flags & 2U) != 0;
  out.keep_alive = in.number<std::uint16_t>();
  read_connect_properties(in, out);
  out.client_id = in.string();
  read_will(in, flags, out);
  read_credentials(in, flags, out);
  in.require(out.client_id.size() <= client_id_size_max, reason::client_identifier_not_valid,
             "the client id exceeds 230 bytes");
  in.require(!out.client_id.empty() || out.clean_start || out.version == protocol_version::v5,
             reason::client_identifier_not_valid, "a persistent session needs a client id");
  return out;
}

publish_packet read_publish(wire_reader& in, unsigned flags, protocol_version version) {
  constexpr auto allowed = forwarded_properties.with(
      {property_id::message_expiry, property_id::topic_alias, property_id::subscription_id});
  publish_packet out{.dup = (flags & 8U) != 0};
  auto& message = out.message;
  message.qos = static_cast<std::uint8_t>(flags >> 1U & 3U);
  message.retain = (flags & 1U) != 0;
  in.require(message.qos <= 2, reason::malformed_packet, "the PUBLISH has QoS 3");
  in.require(message.qos != 0 || !out.dup, reason::malformed_packet, "DUP is set with QoS 0");
  message.topic = in.binary();
  if (!message.topic.empty()) check_topic_name(in, message.topic);
  if (message.qos != 0) out.packet_id = read_packet_id(in);
  message.properties = in.property_list(version);
  read_properties(in, message.properties, allowed, [&](const mqtt_property& item) {
    in.require(item.id != property_id::subscription_id, reason::protocol_error,
               "a client must not publish a Subscription Identifier");
    if (item.id == property_id::topic_alias) out.topic_alias = static_cast<std::uint16_t>(item.number);
  });
  in.require(!message.topic.empty() || out.topic_alias != 0, reason::protocol_error,
             "the PUBLISH has neither a topic nor a Topic Alias");
  message.payload = in.take(in.rest().size());
  return out;
}

bool is_defined_reason(packet_type type, std::uint8_t code) noexcept {
  constexpr std::array of_publish{0x00, 0x10, 0x80, 0x83, 0x87, 0x90, 0x91, 0x97, 0x99};
  // Clients also send codes that are meant for servers, such as Keep Alive timeout.
  if (type == packet_type::disconnect) return code == 0x00 || code == 0x04 || (code >= 0x80 && code <= 0xA2);
  if (type == packet_type::pubrel || type == packet_type::pubcomp) return code == 0x00 || code == 0x92;
  return std::find(of_publish.begin(), of_publish.end(), code) != of_publish.end();
}

reason read_optional_reason(wire_reader& in, packet_type type, protocol_version version) noexcept {
  if (version != protocol_version::v5 || in.empty()) return reason::success;
  const auto code = in.byte();
  in.require(is_defined_reason(type, code), reason::protocol_error,
             "the reason code is not defined for this packet");
  return static_cast<reason>(code);
}

ack_packet read_ack(wire_reader& in, packet_type type, protocol_version version) {
  const ack_packet out{type, read_packet_id(in), read_optional_reason(in, type, version)};
  if (!in.empty()) read_properties(in, in.property_list(version), explaining_properties, [](const auto&) {});
  return out;
}

std::string_view read_topic_filter(wire_reader& in, std::size_t count_before) noexcept {
  in.require(count_before < filters_per_packet_max, reason::packet_too_large,
             "the packet has more than 65,535 topic filters");
  const auto filter = in.string();
  in.require(parse_filter(filter).has_value(), reason::topic_filter_invalid,
             "a topic filter is invalid, or exceeds 4,096 bytes or 256 levels");
  return filter;
}

subscribe_packet read_subscribe(wire_reader& in, protocol_version version) {
  constexpr property_set allowed{property_id::subscription_id, property_id::user_property};
  subscribe_packet out{.packet_id = read_packet_id(in)};
  read_properties(in, in.property_list(version), allowed, [&](const mqtt_property& item) {
    if (item.id == property_id::subscription_id) out.subscription_id = item.number;
  });
  in.require(!in.empty(), reason::protocol_error, "the SUBSCRIBE has no topic filter");
  while (!in.empty()) {
    const auto filter = read_topic_filter(in, out.requests.size());
    const auto byte = in.byte();
    in.require(byte < (version == protocol_version::v5 ? 0x40 : 0x04), reason::malformed_packet,
               "a reserved subscription option is set");
    const auto options = options_of(byte);
    in.require(options.has_value(), reason::protocol_error, "a subscription has QoS 3 or Retain Handling 3");
    if (in.error()) break;
    in.require(!options->no_local || parse_filter(filter)->group.empty(), reason::protocol_error,
               "a shared subscription cannot have No Local");
    out.requests.push_back({filter, *options});
  }
  return out;
}

unsubscribe_packet read_unsubscribe(wire_reader& in, protocol_version version) {
  unsubscribe_packet out{.packet_id = read_packet_id(in)};
  read_properties(in, in.property_list(version), {property_id::user_property}, [](const auto&) {});
  in.require(!in.empty(), reason::protocol_error, "the UNSUBSCRIBE has no topic filter");
  while (!in.empty()) out.filters.push_back(read_topic_filter(in, out.filters.size()));
  return out;
}

disconnect_packet read_disconnect(wire_reader& in, protocol_version version) {
  constexpr auto allowed =
      explaining_properties.with({property_id::session_expiry, property_id::server_reference});
  disconnect_packet out{.code = read_optional_reason(in, packet_type::disconnect, version)};
  if (in.empty()) return out;
  read_properties(in, in.property_list(version), allowed, [&](const mqtt_property& item) {
    if (item.id == property_id::session_expiry) out.session_expiry = item.number;
  });
  return out;
}

client_packet read_packet_body(wire_reader& in, const frame& packet, protocol_version version) {
  switch (packet.type()) {
    case packet_type::connect: return read_connect(in);
    case packet_type::publish: return read_publish(in, packet.first_byte, version);
    case packet_type::puback:
    case packet_type::pubrec:
    case packet_type::pubrel:
    case packet_type::pubcomp: return read_ack(in, packet.type(), version);
    case packet_type::subscribe: return read_subscribe(in, version);
    case packet_type::unsubscribe: return read_unsubscribe(in, version);
    case packet_type::pingreq: return pingreq_packet{};
    case packet_type::disconnect: return read_disconnect(in, version);
    case packet_type::auth:
      in.require(false, reason::protocol_error, "AUTH needs an Authentication Method");
      break;
    case packet_type::connack:
    case packet_type::suback:
    case packet_type::unsuback:
    case packet_type::pingresp:
      in.require(false, reason::protocol_error, "only a server may send this packet type");
      break;
    default: in.require(false, reason::malformed_packet, "packet type 0 is reserved");
  }
  return {};
}

}  // namespace

std::string_view version_name(protocol_version version) noexcept {
  return version == protocol_version::v31 ? "3.1" : version == protocol_version::v311 ? "3.1.1" : "5.0";
}

frame next_frame(std::string_view input, std::size_t size_max) noexcept {
  frame out;
  if (input.empty()) return out;
  out.first_byte = static_cast<std::uint8_t>(input.front());
  std::size_t header_size = 1, body_size = 0;
  // Only version 5 asks senders for the shortest form of the length, so a padded one is accepted.
  for (bool continues = true; continues; ++header_size) {
    if (header_size == 5) {
      out.status = frame::state::invalid;
      out.error = {reason::malformed_packet, "the Remaining Length has more than four bytes"};
      return out;
    }
    if (header_size == input.size()) return out;
    const std::size_t digit = static_cast<std::uint8_t>(input[header_size]);
    body_size |= (digit & 0x7FU) << (7 * (header_size - 1));
    continues = digit >= 0x80;
  }
  out.size = header_size + body_size;
  out.body = input.substr(header_size, body_size);
  if (out.size > size_max) {
    out.status = frame::state::invalid;
    out.error = {reason::packet_too_large, "the packet exceeds the server's maximum packet size"};
  } else if (out.body.size() == body_size) {
    out.status = frame::state::complete;
  }
  return out;
}

std::uint8_t byte_of(const subscription_options& options) noexcept {
  return static_cast<std::uint8_t>(options.qos | (options.no_local ? 4U : 0U) |
                                   (options.retain_as_published ? 8U : 0U) |
                                   static_cast<unsigned>(options.retained) << 4U);
}

std::optional<subscription_options> options_of(std::uint8_t byte) noexcept {
  if ((byte & 3U) == 3 || byte >= 0x30) return std::nullopt;
  return subscription_options{static_cast<std::uint8_t>(byte & 3U), (byte & 4U) != 0, (byte & 8U) != 0,
                              static_cast<retain_handling>(byte >> 4U)};
}

client_packet decode(const frame& packet, protocol_version version) {
  expects(packet.status == frame::state::complete, "only a complete packet is decoded");
  wire_reader in{packet.body};
  in.require(has_valid_flags(packet, version), reason::malformed_packet,
             "the fixed header has invalid flags");
  auto decoded = read_packet_body(in, packet, version);
  in.require(in.empty(), reason::malformed_packet, "bytes follow the last field of the packet");
  if (in.error()) decoded = *in.error();
  return decoded;
}

protocol_version version_of_connect(const frame& packet) noexcept {
  wire_reader in{packet.body};
  connect_packet out;
  read_protocol_version(in, out);
  return out.version;
}

}  // namespace posthorn::mqtt
