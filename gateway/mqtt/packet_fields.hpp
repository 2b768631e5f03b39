// The fields that MQTT packets consist of: numbers, strings, the fixed header, and the properties of version 5.
//
// Threads   plain values. Readers return views into their input.
#pragma once

#include "gateway/mqtt/packet.hpp"
#include "mailbox/message/field_table.hpp"

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::mqtt {

// The reader keeps its first violation, after which every read returns zero or an empty string. A decoder
// therefore checks it only once, at the end.
class wire_reader {
public:
  explicit wire_reader(std::string_view input) noexcept : rest_{input} {}

  [[nodiscard]] bool empty() const noexcept { return rest_.empty(); }
  [[nodiscard]] std::string_view rest() const noexcept { return rest_; }
  [[nodiscard]] const std::optional<violation>& error() const noexcept { return error_; }

  void require(bool holds, reason code, std::string_view text) noexcept {
    if (holds || error_) return;
    error_ = violation{code, text};
    rest_ = {};
  }

  std::string_view take(std::size_t size) noexcept {
    require(size <= rest_.size(), reason::malformed_packet, "a field extends past the end of the packet");
    const auto taken = rest_.substr(0, size);
    rest_.remove_prefix(taken.size());
    return taken;
  }
  template <class Unsigned>
  Unsigned number() noexcept {
    const auto bytes = take(sizeof(Unsigned));
    if (bytes.size() != sizeof(Unsigned)) return 0;
    return big_endian::load<Unsigned>(reinterpret_cast<const std::byte*>(bytes.data()));
  }
  std::uint8_t byte() noexcept { return number<std::uint8_t>(); }
  std::uint32_t varint() noexcept;
  std::string_view binary() noexcept { return take(number<std::uint16_t>()); }
  std::string_view string() noexcept;
  // Returns a property list without its length. Versions before 5 have none.
  std::string_view property_list(protocol_version version) noexcept;

private:
  std::string_view rest_;
  std::optional<violation> error_;
};

enum class property_id : std::uint8_t {
  payload_format = 0x01,
  message_expiry = 0x02,
  content_type = 0x03,
  response_topic = 0x08,
  correlation_data = 0x09,
  subscription_id = 0x0B,
  session_expiry = 0x11,
  assigned_client_id = 0x12,
  server_keep_alive = 0x13,
  authentication_method = 0x15,
  authentication_data = 0x16,
  request_problem_information = 0x17,
  will_delay = 0x18,
  request_response_information = 0x19,
  response_information = 0x1A,
  server_reference = 0x1C,
  reason_string = 0x1F,
  receive_maximum = 0x21,
  topic_alias_maximum = 0x22,
  topic_alias = 0x23,
  maximum_qos = 0x24,
  retain_available = 0x25,
  user_property = 0x26,
  maximum_packet_size = 0x27,
  wildcards_available = 0x28,
  subscription_ids_available = 0x29,
  shared_subscriptions_available = 0x2A,
};

class property_set {
public:
  constexpr property_set(std::initializer_list<property_id> ids) noexcept {
    for (const auto id : ids) bits_ |= bit_of(id);
  }
  [[nodiscard]] constexpr bool contains(property_id id) const noexcept { return (bits_ & bit_of(id)) != 0; }
  [[nodiscard]] constexpr property_set with(property_set other) const noexcept {
    other.bits_ |= bits_;
    return other;
  }

private:
  static constexpr std::uint64_t bit_of(property_id id) noexcept {
    return static_cast<unsigned>(id) < 64 ? std::uint64_t{1} << static_cast<unsigned>(id) : 0;
  }
  std::uint64_t bits_ = 0;
};

// A server passes these on to subscribers unchanged.
inline constexpr property_set forwarded_properties{property_id::payload_format, property_id::content_type,
                                                   property_id::response_topic, property_id::correlation_data,
                                                   property_id::user_property};

struct mqtt_property {
  property_id id{};
  std::uint32_t number = 0;
  std::string_view name{};     // of a User Property
  std::string_view text{};     // a string, binary data, or the value of a User Property
  std::string_view encoded{};  // the whole property, with its identifier
};

// Reads one property, and checks that its value is in range.
[[nodiscard]] mqtt_property read_property(wire_reader& in) noexcept;

// Calls `visit(mqtt_property)` for each property of the list, and reports the first violation to `in`.
template <class Visit>
void read_properties(wire_reader& in, std::string_view list, property_set allowed, const Visit& visit) {
  property_set seen{};
  for (wire_reader items{list}; !items.empty();) {
    const auto item = read_property(items);
    items.require(allowed.contains(item.id), reason::malformed_packet,
                  "a property is not allowed in this packet");
    items.require(item.id == property_id::user_property || !seen.contains(item.id), reason::protocol_error,
                  "a property is repeated");
    if (const auto& broken = items.error()) return in.require(false, broken->code, broken->text);
    seen = seen.with({item.id});
    visit(item);
  }
}

[[nodiscard]] constexpr std::size_t varint_size(std::size_t value) noexcept {
  return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x20'0000 ? 3 : 4;
}
[[nodiscard]] constexpr std::size_t packet_size_for(std::size_t body_size) noexcept {
  return 1 + varint_size(body_size) + body_size;
}
// Returns the flags that the fixed header must have, for every type except PUBLISH.
[[nodiscard]] constexpr unsigned required_flags(packet_type type) noexcept {
  return type == packet_type::pubrel || type == packet_type::subscribe || type == packet_type::unsubscribe
             ? 2
             : 0;
}

inline void append_varint(std::string& out, std::size_t value) {
  expects(value < 0x1000'0000, "a variable byte integer has at most 28 bits");
  for (; value >= 0x80; value >>= 7U) out.push_back(static_cast<char>(value | 0x80U));
  out.push_back(static_cast<char>(value));
}

inline void append_string(std::string& out, std::string_view text) {
  expects(text.size() <= 0xFFFF, "a string has at most 65,535 bytes");
  out.push_back(static_cast<char>(text.size() >> 8U));
  out.push_back(static_cast<char>(text.size()));
  out.append(text);
}

inline void append_fixed_header(std::string& out, packet_type type, std::size_t body_size,
                                unsigned publish_flags = 0) {
  out.push_back(static_cast<char>(static_cast<unsigned>(type) << 4U | required_flags(type) | publish_flags));
  append_varint(out, body_size);
}

// The type of `value` must have the width of the property.
template <class Unsigned>
void append_number_property(std::string& out, property_id id, Unsigned value) {
  out.push_back(static_cast<char>(id));
  big_endian::append(out, value);
}

inline void append_string_property(std::string& out, property_id id, std::string_view text) {
  out.push_back(static_cast<char>(id));
  append_string(out, text);
}

}  // namespace posthorn::mqtt
