#include "gateway/mqtt/message.hpp"

#include "base/readable_text.hpp"
#include "gateway/mqtt/packet_fields.hpp"
#include "gateway/mqtt/topic.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/mailbox_rules.hpp"

#include <boost/container/small_vector.hpp>

#include <algorithm>
#include <array>
#include <set>

namespace posthorn::mqtt {

namespace {

constexpr std::string_view response_topic_header = "x-reply-to-topic",
                           correlation_header = "x-correlation-id";
constexpr std::uint64_t expiration_seconds_max = 315'360'000;  // ten years [amqp 29]
constexpr std::size_t native_arrival_offset = 1, native_uid_offset = 9, native_fixed_size = 17;
// A sum of such a time and any expiration does not overflow.
constexpr std::uint64_t arrival_time_max = std::uint64_t{1} << 60;

using native_buffer = boost::container::small_vector<char, 256>;

std::span<const std::byte> field_bytes(std::string_view text) noexcept {
  return std::as_bytes(std::span{text});
}
std::string_view field_text(std::span<const std::byte> bytes) noexcept {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::string_view keyed_part_of(std::string_view topic) noexcept {
  return cut_between_characters(topic, envelope::name_size_max);
}

bool fits_short_string(std::string_view text) noexcept {
  return text.size() <= envelope::name_size_max && is_valid_string(text);
}

// These headers have a meaning of their own, so no User Property becomes one, and none becomes a User Property.
bool is_reserved_header(std::string_view name) noexcept {
  return name == response_topic_header || name == correlation_header || name == "CC" || name == "BCC";
}

// The two forms in which an envelope stores the properties of a version 5 message.
struct converted_properties {
  std::string view, forwarded;
  bool claims_text = false;
};

converted_properties convert_properties(const application_message& message) {
  converted_properties out;
  basic_properties view;
  view.delivery_mode = message.qos == 0 ? 1 : 2;
  field_table headers;
  std::set<std::string_view> names;
  for (wire_reader in{message.properties}; !in.empty();) {
    const auto item = read_property(in);
    expects(!in.error(), "the properties of a message were checked when it was decoded");
    if (forwarded_properties.contains(item.id)) out.forwarded += item.encoded;
    switch (item.id) {
      case property_id::payload_format: out.claims_text = item.number == 1; break;
      case property_id::message_expiry:
        view.expiration = std::to_string(std::min<std::uint64_t>(item.number, expiration_seconds_max) * 1000);
        break;
      case property_id::content_type:
        if (fits_short_string(item.text)) view.content_type = item.text;
        break;
      case property_id::response_topic:
        headers.add(std::string{response_topic_header}, field_value::of_string(routing_key_of(item.text)));
        break;
      case property_id::correlation_data:
        if (fits_short_string(item.text)) {
          view.correlation_id = item.text;
        } else {
          headers.add(std::string{correlation_header}, field_value::of_bytes(std::string{item.text}));
        }
        break;
      case property_id::user_property:
        if (fits_short_string(item.name) && !is_reserved_header(item.name) && names.insert(item.name).second)
          headers.add(std::string{item.name}, field_value::of_string(item.text));
        break;
      default: break;
    }
  }
  if (!headers.empty()) view.headers = std::move(headers);
  encode_properties(view, out.view);
  return out;
}

// Returns the AMQP property list that has only the delivery mode.
std::string_view plain_view(std::uint8_t qos) noexcept {
  static_assert(flag_of(property::delivery_mode) == 0x1000);
  return {qos == 0 ? "\x10\x00\x01" : "\x10\x00\x02", 3};
}

native_buffer encode_native(const application_message& message, const message_source& source,
                            std::string_view forwarded) {
  native_buffer out(native_fixed_size + 4 + message.topic.size() + source.publisher.size() + forwarded.size(),
                    boost::container::default_init);
  out[0] = static_cast<char>(message.qos | (message.retain ? 4U : 0U));
  big_endian::store(out.data() + native_arrival_offset, static_cast<std::uint64_t>(source.arrived_at));
  big_endian::store(out.data() + native_uid_offset, source.uid);
  auto* at = out.data() + native_fixed_size;
  for (const auto text : {message.topic, source.publisher}) {
    big_endian::store(at, static_cast<std::uint16_t>(text.size()));
    at = std::copy(text.begin(), text.end(), at + 2);
  }
  std::copy(forwarded.begin(), forwarded.end(), at);
  return out;
}

// Returns false, with the view partly filled, if `native` is invalid.
bool decode_native(const envelope& message, message_view& to) {
  wire_reader in{field_text(message.native())};
  const unsigned flags = in.byte();
  const auto arrived_at = in.number<std::uint64_t>();
  to.qos = static_cast<std::uint8_t>(flags & 3U);
  to.retain = (flags & 4U) != 0;
  to.uid = in.number<std::uint64_t>();
  to.native_topic = in.binary();
  to.publisher = in.binary();
  to.native_properties = in.rest();
  read_properties(in, to.native_properties, forwarded_properties, [](const auto&) {});
  if (in.error() || flags > 7 || to.qos > 2 || arrived_at > arrival_time_max ||
      !is_valid_topic(to.native_topic))
    return false;
  to.arrived_at = static_cast<std::int64_t>(arrived_at);
  to.expires_at = expiry_of(nullptr, message, to.arrived_at);
  return true;
}

bool is_key_of_topic(std::string_view key, std::string_view topic) noexcept {
  const auto part = keyed_part_of(topic);
  return std::equal(key.begin(), key.end(), part.begin(), part.end(),
                    [](char a, char b) { return a == swap_separator(b); });
}

field_table readable_headers_of(const envelope& message) {
  auto headers = decode_table(headers_of(message.properties()));
  return headers ? std::move(*headers) : field_table{};
}

// Skips a header that is not a scalar, or that an MQTT string cannot express.
void append_header_as_property(std::string& out, const std::string& name, const field_value& value) {
  if (value.type == 'V' || as_table(value) != nullptr || as_array(value) != nullptr ||
      is_reserved_header(name))
    return;
  const auto text = to_string(value);
  if (!is_valid_string(name) || !is_valid_string(text)) return;
  append_string_property(out, property_id::user_property, name);
  append_string(out, text);
}

// Converts the view of a message that has no usable `native`.
std::string properties_from_view(const envelope& message) {
  const auto properties = message.properties();
  const auto headers = readable_headers_of(message);
  const auto text_header = [&](std::string_view name) {
    const auto* value = headers.find(name);
    return value != nullptr ? as_string(*value) : std::nullopt;
  };
  std::string out;
  if (message.text()) append_number_property(out, property_id::payload_format, std::uint8_t{1});
  auto content_type = text_property(properties, property::content_type);
  if (text_property(properties, property::type) == "amqp-1.0") content_type = "message/vnd.rabbitmq.amqp";
  if (content_type && is_valid_string(*content_type))
    append_string_property(out, property_id::content_type, *content_type);
  if (const auto key = text_header(response_topic_header); key && is_valid_topic(*key))
    append_string_property(out, property_id::response_topic, topic_of(*key));
  auto correlation = correlation_id_of(properties);
  if (!correlation) correlation = text_header(correlation_header);
  if (correlation && correlation->size() <= 0xFFFF)
    append_string_property(out, property_id::correlation_data, *correlation);
  for (const auto& [name, value] : headers) append_header_as_property(out, name, value);
  return out;
}

// Dead-lettering edits only the view, so its headers are added to the native properties.
std::string properties_of_dead_letter(const message_view& view) {
  std::string out{view.native_properties};
  for (const auto& [name, value] : readable_headers_of(*view.message)) {
    if (name.starts_with("x-first-death-") || name.starts_with("x-last-death-"))
      append_header_as_property(out, name, value);
  }
  return out;
}

std::optional<std::uint32_t> remaining_expiry(const message_view& view, const delivery_fields& fields) {
  auto deadline = view.is_native ? view.expires_at : expiry_of(nullptr, *view.message, fields.now);
  if (fields.expires_at != 0 && (deadline == 0 || fields.expires_at < deadline)) deadline = fields.expires_at;
  if (deadline == 0) return std::nullopt;
  // The publisher's node may have a clock that is ahead, which must not extend the interval.
  const auto left = deadline - std::max(fields.now, view.arrived_at);
  return static_cast<std::uint32_t>(std::clamp<std::int64_t>((left + 999) / 1000, 0, 0xFFFF'FFFF));
}

}  // namespace

envelope_ptr envelope_of(const application_message& message, const message_source& source) {
  expects(!message.topic.empty() && message.topic.size() <= topic_size_max, "a message has a resolved topic");
  expects(source.publisher.size() <= 0xFFFF, "a client id is an MQTT string");
  const auto part = keyed_part_of(message.topic);
  std::array<char, envelope::name_size_max> key;
  std::transform(part.begin(), part.end(), key.begin(), [](char c) { return swap_separator(c); });
  const auto converted = message.properties.empty() ? converted_properties{} : convert_properties(message);
  const auto view = converted.view.empty() ? plain_view(message.qos) : std::string_view{converted.view};
  const auto native = encode_native(message, source, converted.forwarded);
  return make_envelope(source.exchange, {key.data(), part.size()}, field_bytes(view), message.qos != 0,
                       field_bytes(message.payload), {},
                       {message_origin::mqtt, field_bytes({native.data(), native.size()}),
                        converted.claims_text && is_utf8(message.payload)});
}

envelope_ptr with_arrival(const envelope_ptr& message, std::int64_t arrived_at) {
  auto source = message->source();
  if (source.origin != message_origin::mqtt || source.native.size() < native_fixed_size) return message;
  std::string native{field_text(source.native)};
  big_endian::store(native.data() + native_arrival_offset, static_cast<std::uint64_t>(arrived_at));
  source.native = field_bytes(native);
  return copy_envelope(*message, {.source = source});
}

std::optional<message_view> view_of(const envelope& message) {
  std::optional<message_view> view{std::in_place};
  view->is_native = message.origin() == message_origin::mqtt && decode_native(message, *view);
  if (!view->is_native) view.emplace().qos = message.persistent() ? 1 : 0;
  view->message = &message;
  if (view->is_native && is_key_of_topic(message.routing_key(), view->native_topic)) return view;
  view->converted_topic = topic_of(message.routing_key());
  if (!is_valid_topic(view->converted_topic)) view.reset();
  return view;
}

bool append_publish(std::string& out, const message_view& view, const delivery_fields& fields) {
  publish_packet packet{
      {view.topic(), field_text(view.message->body()), view.native_properties, fields.qos, fields.retain},
      fields.packet_id,
      fields.topic_alias,
      fields.dup};
  if (fields.version != protocol_version::v5)
    return append_publish(out, fields.version, packet, {}, fields.size_max);
  if (fields.omits_topic && fields.topic_alias != 0) packet.message.topic = {};
  std::string converted;
  if (!view.is_native || view.message->dead_lettered()) {
    converted = view.is_native ? properties_of_dead_letter(view) : properties_from_view(*view.message);
    packet.message.properties = converted;
  }
  return append_publish(out, fields.version, packet,
                        {remaining_expiry(view, fields), fields.subscription_ids}, fields.size_max);
}

}  // namespace posthorn::mqtt
