#include "gateway/mqtt/packet_fields.hpp"

#include "gateway/mqtt/topic.hpp"

namespace posthorn::mqtt {

namespace {

void read_property_value(wire_reader& in, mqtt_property& to) noexcept {
  switch (to.id) {
    case property_id::payload_format:
    case property_id::request_problem_information:
    case property_id::request_response_information:
    case property_id::maximum_qos:
    case property_id::retain_available:
    case property_id::wildcards_available:
    case property_id::subscription_ids_available:
    case property_id::shared_subscriptions_available:
      to.number = in.byte();
      return in.require(to.number <= 1, reason::protocol_error, "a flag property is neither 0 nor 1");
    case property_id::server_keep_alive:
    case property_id::receive_maximum:
    case property_id::topic_alias_maximum:
    case property_id::topic_alias: to.number = in.number<std::uint16_t>(); return;
    case property_id::message_expiry:
    case property_id::session_expiry:
    case property_id::will_delay:
    case property_id::maximum_packet_size: to.number = in.number<std::uint32_t>(); return;
    case property_id::subscription_id: to.number = in.varint(); return;
    case property_id::correlation_data:
    case property_id::authentication_data: to.text = in.binary(); return;
    case property_id::user_property: to.name = in.string(); [[fallthrough]];
    case property_id::content_type:
    case property_id::response_topic:
    case property_id::assigned_client_id:
    case property_id::authentication_method:
    case property_id::response_information:
    case property_id::server_reference:
    case property_id::reason_string: to.text = in.string(); return;
  }
  in.require(false, reason::malformed_packet, "a property has an unknown identifier");
}

}  // namespace

std::uint32_t wire_reader::varint() noexcept {
  std::uint32_t value = 0;
  for (unsigned shift = 0; shift < 28; shift += 7) {
    const std::uint32_t digit = byte();
    value |= (digit & 0x7FU) << shift;
    if (digit >= 0x80) continue;
    require(digit != 0 || shift == 0, reason::malformed_packet,
            "a variable byte integer is not in its shortest form");
    return error_ ? 0 : value;
  }
  require(false, reason::malformed_packet, "a variable byte integer has more than four bytes");
  return 0;
}

std::string_view wire_reader::string() noexcept {
  const auto text = binary();
  require(is_valid_string(text), reason::malformed_packet, "a string is not UTF-8, or contains U+0000");
  return text;
}

std::string_view wire_reader::property_list(protocol_version version) noexcept {
  if (version != protocol_version::v5) return {};
  const auto list = take(varint());
  require(list.size() <= property_list_size_max, reason::packet_too_large, "the properties exceed 1 MiB");
  return error_ ? std::string_view{} : list;
}

mqtt_property read_property(wire_reader& in) noexcept {
  constexpr property_set positive{property_id::subscription_id, property_id::receive_maximum,
                                  property_id::maximum_packet_size};
  const auto before = in.rest();
  mqtt_property item{.id = static_cast<property_id>(in.byte())};
  read_property_value(in, item);
  item.encoded = before.substr(0, before.size() - in.rest().size());
  in.require(item.number != 0 || !positive.contains(item.id), reason::protocol_error,
             "Subscription Identifier, Receive Maximum and Maximum Packet Size must not be 0");
  in.require(item.number != 0 || item.id != property_id::topic_alias, reason::topic_alias_invalid,
             "the Topic Alias must not be 0");
  in.require(item.id != property_id::response_topic || is_valid_topic(item.text), reason::protocol_error,
             "the Response Topic must have 1 to 4,096 bytes and no wildcards");
  return item;
}

}  // namespace posthorn::mqtt
