#include "mailbox/kafka/record_message.hpp"

#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/sender_stamp.hpp"
#include "mailbox/routing/stream_arguments.hpp"

#include <list>
#include <map>

namespace posthorn::kafka {
namespace {

// Its value is the length of the exchange's name (1 byte), that name, and the properties.
constexpr std::string_view original_properties_header = "amqp.properties";
constexpr std::string_view tombstone_header = "x-kafka-tombstone";
// A message gets a record's headers up to these limits, and a key up to the same size.
constexpr std::size_t converted_headers_max = 10'000, converted_size_max = std::size_t{4} << 20U;

std::string_view chars_of_part(std::span<const std::byte> part) noexcept {
  return {reinterpret_cast<const char*>(part.data()), part.size()};
}

// Returns the properties with which the record's message was published, and sets its exchange.
std::optional<basic_properties> original_properties(std::string_view headers, std::string_view& exchange) {
  std::string_view value;
  while (const auto header = take_header(headers)) {
    if (header->name == original_properties_header) value = header->value.value_or("");
  }
  if (value.empty() || value.size() > 2 * converted_size_max) return std::nullopt;
  const std::size_t name_size = static_cast<unsigned char>(value.front());
  if (name_size >= value.size()) return std::nullopt;
  auto properties = decode_properties(std::as_bytes(std::span{value}).subspan(1 + name_size));
  if (!properties) return std::nullopt;
  exchange = value.substr(1, name_size);
  return std::move(*properties);
}

basic_properties converted_properties(const record_view& record) {
  std::map<std::string_view, nullable_bytes> last;
  for (auto rest = record.headers; const auto header = take_header(rest);) {
    if (header->name.size() <= envelope::name_size_max &&
        (last.size() < converted_headers_max || last.contains(header->name)))
      last[header->name] = header->value;
  }
  basic_properties out;
  out.delivery_mode = std::uint8_t{2};
  if (record.timestamp >= 0) out.timestamp = static_cast<std::uint64_t>(record.timestamp / 1000);
  auto& headers = out.headers.emplace();
  std::size_t size = 0;
  for (const auto& [name, value] : last) {
    const auto text = value.value_or("");
    if (size + text.size() > converted_size_max) continue;
    size += text.size();
    headers.add(std::string{name}, value ? field_value::of_string(text) : field_value::nothing());
    if (!value || text.size() > envelope::name_size_max) continue;
    if (name == "content-type") out.content_type = text;
    if (name == "type") out.type = text;
  }
  return out;
}

// The first four bytes of a Cap'n Proto message always include a zero.
bool looks_like_json_object(std::string_view body) noexcept {
  const auto first = body.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos && body[first] == '{' &&
         body.substr(0, 4).find('\0') == std::string_view::npos;
}

void add_feed_marks(basic_properties& to, const feed_marks& feed, std::int64_t offset,
                    std::string_view body) {
  to.delivery_mode = std::uint8_t{2};
  to.headers->set("x-kafka-partition", field_value::of_string(feed.partition));
  to.headers->set(stream_offset_header, field_value::of_long(offset));
  if (feed.is_for_actors) to.cluster_id.reset();
  if (!feed.type.empty()) to.type = feed.type;
  if (to.type && !to.content_type && looks_like_json_object(body)) to.content_type = "application/json";
}

}  // namespace

envelope_ptr message_of_record(std::string_view topic, const log_batch& batch, const record_view& record,
                               const std::optional<feed_marks>& feed) {
  auto exchange = topic;
  auto properties = batch.is_from_node ? original_properties(record.headers, exchange) : std::nullopt;
  if (!properties) properties = converted_properties(record);
  auto& headers = properties->headers ? *properties->headers : properties->headers.emplace();
  headers.set("x-kafka-timestamp", field_value::of_long(record.timestamp));
  headers.erase(tombstone_header);
  if (!record.value) headers.set(tombstone_header, field_value::of_bool(true));
  auto key = record.key.value_or("");
  if (key.size() > envelope::name_size_max)
    headers.set("x-kafka-key", field_value::of_string(std::exchange(key, "").substr(0, converted_size_max)));
  const auto body = record.value.value_or("");
  if (feed) add_feed_marks(*properties, *feed, batch.offset + record.offset_delta, body);
  std::string encoded;
  encode_properties(*properties, encoded);
  if (feed && feed->is_for_actors)
    append_stamp(encoded, {.sender = sender_named(feed->partition, "partition ")});
  return make_envelope(exchange, key, std::as_bytes(std::span{encoded}), true, std::as_bytes(std::span{body}),
                       {.by_key_alone = true});
}

void append_message(std::string& records, std::int32_t offset_delta, const envelope& message,
                    std::string (*as_json)(const field_value&)) {
  const auto visible = without_blind_copies(message.properties());
  const auto properties = visible ? std::as_bytes(std::span{*visible}) : message.properties();
  auto table = decode_table(headers_of(properties));
  if (!table) table = field_table{};
  nullable_bytes key, value = chars_of_part(message.body());
  if (!message.routing_key().empty()) key = message.routing_key();
  std::list<std::string> texts;
  std::vector<record_header> headers;
  for (const auto& [name, field] : *table) {
    if (name == tombstone_header && as_bool(field).value_or(false) && message.body().empty()) {
      value.reset();
    } else if (name != original_properties_header) {
      auto text = as_string(field);
      if (!text && field.type != 'V') text = texts.emplace_back(as_json(field));
      headers.push_back({name, text});
    }
  }
  std::string original(1, static_cast<char>(message.exchange().size()));
  original.append(message.exchange()).append(chars_of_part(properties));
  headers.push_back({original_properties_header, original});
  append_record(records, offset_delta, 0, key, value, headers);
}

}  // namespace posthorn::kafka
