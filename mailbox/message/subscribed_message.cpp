#include "mailbox/message/subscribed_message.hpp"

#include "base/json_parse.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <array>

namespace posthorn {
namespace {

// A header of the broker passes only if it says where the message comes from.
bool passes_subscription(std::string_view header) {
  constexpr std::array<std::string_view, 4> names{"x-actor", "x-forgotten", "x-stream-offset", "x-death"};
  constexpr std::array<std::string_view, 3> prefixes{"x-kafka-", "x-first-death-", "x-last-death-"};
  if (!header.starts_with("x-")) return header != "BCC";
  return std::ranges::find(names, header) != names.end() ||
         std::ranges::any_of(prefixes,
                             [header](std::string_view prefix) { return header.starts_with(prefix); });
}

std::optional<field_table> subscribed_headers(const field_table& published) {
  field_table out;
  for (const auto& [name, value] : published) {
    if (passes_subscription(name)) out.add(name, value);
  }
  if (out.empty()) return std::nullopt;
  return out;
}

bool has_json_body(const envelope& message) {
  constexpr std::size_t depth_max = 100;
  return is_valid_json({reinterpret_cast<const char*>(message.body().data()), message.body().size()},
                       depth_max);
}

}  // namespace

envelope_ptr subscribed_message(const envelope& published, std::string_view type) {
  auto decoded = decode_properties(published.properties());
  auto properties = decoded ? std::move(*decoded) : basic_properties{};
  properties.type = type;
  properties.delivery_mode = std::uint8_t{2};
  properties.reply_to.reset();
  properties.correlation_id.reset();
  properties.priority.reset();
  if (properties.headers) properties.headers = subscribed_headers(*properties.headers);
  // MQTT 3 and Kafka have no content types.
  if (!properties.content_type && has_json_body(published)) properties.content_type = "application/json";
  std::string encoded;
  encode_properties(properties, encoded);
  if (encoded.size() > envelope::properties_size_max) {
    properties.headers.reset();
    encoded.clear();
    encode_properties(properties, encoded);
  }
  auto copy = copy_envelope(published, {.properties = std::as_bytes(std::span{encoded}),
                                        .persistent = true,
                                        .source = envelope_source{.text = published.text()}});
  copy->set_trace_mark(published.trace_mark());
  return copy;
}

}  // namespace posthorn
