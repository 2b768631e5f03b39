#include "gateway/stomp/message.hpp"

#include "base/readable_text.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/delayed.hpp"

#include <algorithm>
#include <array>

namespace posthorn::stomp {

namespace {

constexpr std::size_t short_string_max = 255;
constexpr std::int64_t ten_years = 315'360'000'000;  // the longest expiration, in milliseconds
constexpr std::string_view long_correlation_header = "x-correlation-id";

struct string_property {
  std::string_view name;
  std::optional<std::string> basic_properties::*member;
};

constexpr std::array<string_property, 9> string_properties{{
    {"content-type", &basic_properties::content_type},
    {"content-encoding", &basic_properties::content_encoding},
    {"correlation-id", &basic_properties::correlation_id},
    {"reply-to", &basic_properties::reply_to},
    {"expiration", &basic_properties::expiration},
    {"amqp-message-id", &basic_properties::message_id},
    {"type", &basic_properties::type},
    {"user-id", &basic_properties::user_id},
    {"app-id", &basic_properties::app_id},
}};

const string_property* find_string_property(std::string_view name) noexcept {
  for (const auto& one : string_properties) {
    if (one.name == name) return &one;
  }
  return nullptr;
}

// These describe a frame or a delivery. No publisher may set them for a consumer.
bool is_frame_header(std::string_view name) noexcept {
  constexpr std::array<std::string_view, 9> names{"content-length", "receipt",    "transaction",
                                                  "subscription",   "message-id", "ack",
                                                  "redelivered",    "browser",    publisher_header};
  return std::find(names.begin(), names.end(), name) != names.end();
}

std::span<const std::byte> byte_span(std::string_view text) noexcept {
  return std::as_bytes(std::span{text});
}

std::string_view char_span(std::span<const std::byte> bytes) noexcept {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

std::uint64_t timestamps_per_second(const settings& config) noexcept {
  return config.dialect == dialect_kind::activemq ? 1000 : 1;
}

void set_view_header(basic_properties& view, std::string_view name, field_value value) {
  if (!view.headers) view.headers.emplace();
  view.headers->set(name, std::move(value));
}

result<void> add_to_view(basic_properties& view, const header& given, const settings& config) {
  const auto [name, value] = given;
  // In the view, CC and BCC would be routing keys.
  if (name == "destination" || name == "persistent" || name == "CC" || name == "BCC") return {};
  if (name.size() > short_string_max)
    return refused("the header name " + excerpt(name) + " is longer than 255 bytes");
  if (name == "correlation-id" && value.size() > short_string_max) {
    set_view_header(view, long_correlation_header, field_value::of_string(value));
  } else if (const auto* known = find_string_property(name)) {
    if (value.size() > short_string_max) return invalid_header(name, value, "at most 255 bytes");
    view.*known->member = value;
  } else if (name == "priority") {
    view.priority = to_number<std::uint8_t>(value);
    if (!view.priority) return invalid_header(name, value, "a number from 0 to 255");
  } else if (name == "timestamp" && to_number<std::uint64_t>(value)) {
    view.timestamp = *to_number<std::uint64_t>(value) / timestamps_per_second(config);
  } else if (name == "AMQ_SCHEDULED_CRON" || (name == "AMQ_SCHEDULED_REPEAT" && value != "0")) {
    return refused("header " + excerpt(name) +
                   " is not supported: AMQ_SCHEDULED_DELAY schedules a message once");
  } else if (name != "expires" && name != "AMQ_SCHEDULED_DELAY") {
    set_view_header(view, name, field_value::of_string(value));
  }
  return {};
}

// Returns 0 if the header is missing.
result<std::int64_t> milliseconds_in(const header_list& headers, std::string_view name) {
  const auto text = headers.find(name);
  if (!text) return 0;
  const auto value = to_number<std::int64_t>(*text);
  if (!value || *value < 0) return invalid_header(name, *text, "a number of milliseconds");
  return *value;
}

result<void> add_times(basic_properties& view, const header_list& headers, std::int64_t date) {
  const auto delay = milliseconds_in(headers, "AMQ_SCHEDULED_DELAY");
  if (!delay) return delay.error();
  if (*delay != 0) set_view_header(view, scheduled_delay_header, field_value::of_long(*delay));
  const auto expires = milliseconds_in(headers, "expires");
  if (!expires) return expires.error();
  if (*expires == 0 || view.expiration) return {};
  // The time to live begins when the message enters its queue.
  const auto left = std::max<std::int64_t>(0, *expires - date) - *delay;
  view.expiration = std::to_string(std::clamp<std::int64_t>(left, 0, ten_years));
  return {};
}

// Returns nullopt for arrays, tables, and bytes that are not text.
std::optional<std::string> scalar_text(const field_value& value) {
  if (value.type == 'A' || value.type == 'F' || value.type == 'V') return std::nullopt;
  const auto bytes = as_string(value);
  if (!bytes) return to_string(value);
  return is_utf8(*bytes) ? std::optional{std::string{*bytes}} : std::nullopt;
}

void add_converted_headers(frame_writer& out, std::span<const std::byte> properties, const settings& config) {
  auto view = decode_properties(properties);
  if (!view) return;
  if (view->reply_to) view->reply_to = reply_destination(*view->reply_to);
  if (const auto* id = view->headers ? view->headers->find(long_correlation_header) : nullptr;
      id != nullptr && !view->correlation_id)
    view->correlation_id = scalar_text(*id);
  for (const auto& known : string_properties) {
    if (const auto& value = (*view).*known.member; value && is_utf8(*value)) out.add(known.name, *value);
  }
  if (view->delivery_mode == 2) out.add("persistent", "true");
  if (view->priority) out.add("priority", *view->priority);
  if (view->timestamp) out.add("timestamp", *view->timestamp * timestamps_per_second(config));
  if (!view->headers) return;
  for (const auto& [name, value] : *view->headers) {
    // A consumer trusts user-id, because the broker has checked the property.
    if (is_frame_header(name) || name == "destination" || name == "user-id" || !is_utf8(name)) continue;
    if (const auto text = scalar_text(value)) out.add(name, *text);
  }
}

// Adds the headers that the broker has added to the view or changed there, and returns their names.
std::vector<std::string> add_broker_headers(frame_writer& out, const header_list& native,
                                            std::span<const std::byte> properties) {
  std::vector<std::string> added;
  const auto encoded = headers_of(properties);
  if (char_span(encoded).find("x-") == std::string_view::npos) return added;
  const auto view = decode_table(encoded);
  if (!view) return added;
  for (const auto& [name, value] : *view) {
    if (!name.starts_with("x-") || name == publisher_header || name == long_correlation_header) continue;
    const auto text = scalar_text(value);
    if (!text || native.find(name) == *text) continue;
    out.add(name, *text);
    added.push_back(name);
  }
  return added;
}

void add_native_headers(frame_writer& out, const header_list& native, std::span<const std::byte> properties) {
  const auto replaced = add_broker_headers(out, native, properties);
  for (const auto& [name, value] : native) {
    if (name == "destination" || std::find(replaced.begin(), replaced.end(), name) != replaced.end())
      continue;
    // Dead-lettering removes the expiration.
    if ((name == "expiration" || (name == "expires" && value != "0")) && !expiration_of(properties)) continue;
    out.add(name, value);
  }
}

// Keeps the publisher's spelling, such as /topic/a/b for /topic/a%2Fb, unless the message was routed elsewhere since.
std::string published_destination(const envelope& message, const header_list& native,
                                  const settings& config) {
  auto derived = destination_text(message.exchange(), message.routing_key(), config);
  const auto spelled = native.find("destination");
  if (!spelled || *spelled == derived) return derived;
  const auto named = parse_destination(native, config);
  const bool is_same = named && named->what != destination::kind::existing_queue &&
                       named->exchange == message.exchange() && named->key == message.routing_key();
  return is_same ? std::string{*spelled} : derived;
}

}  // namespace

result<envelope_ptr> envelope_of(const frame& send, const destination& to, const settings& config,
                                 const send_context& context) {
  if (send.body.size() > envelope::body_size_max) return refused("the body is larger than 512 MiB");
  basic_properties view;
  std::string native;
  native.reserve(256);
  for (const auto& given : send.headers) {
    if (given.name == "message-id")
      return refused("'message-id' is not allowed in SEND: use 'amqp-message-id'");
    if (is_frame_header(given.name)) continue;
    const bool is_first = send.headers.find(given.name)->data() == given.value.data();
    if (!is_first && given.name == "user-id") continue;  // Only the first one is validated.
    if (given.name == "reply-to" && !context.reply_queue.empty()) {
      view.reply_to = context.reply_queue;
      append_header(native, given.name, reply_destination(context.reply_queue), version::v1_2);
      continue;
    }
    append_header(native, given.name, given.value, version::v1_2);
    if (!is_first) continue;
    if (auto added = add_to_view(view, given, config); !added) return added.error();
  }
  if (auto added = add_times(view, send.headers, context.date); !added) return added.error();
  if (!context.publisher.empty())
    set_view_header(view, publisher_header, field_value::of_string(context.publisher));
  const bool persistent = send.headers.flag("persistent");
  if (persistent) view.delivery_mode = std::uint8_t{2};
  std::string properties;
  encode_properties(view, properties);
  const bool is_text =
      config.dialect == dialect_kind::activemq && !send.headers.find("content-length") && is_utf8(send.body);
  return make_envelope(to.exchange, to.key, byte_span(properties), persistent, byte_span(send.body), {},
                       {message_origin::stomp, byte_span(native), is_text});
}

void append_message(std::string& out, const envelope& message, std::span<const std::byte> properties,
                    const settings& config, const delivery_context& context) {
  header_list native;
  const bool has_native = message.origin() == message_origin::stomp && !message.native().empty() &&
                          native.parse(char_span(message.native()), version::v1_2, false).has_value();
  frame_writer writer{out, "MESSAGE", context.spoken};
  if (!context.subscription.empty()) writer.add("subscription", context.subscription);
  if (context.destination.empty()) {
    writer.add("destination", published_destination(message, native, config));
  } else {
    writer.add("destination", context.destination);
  }
  writer.add("message-id", context.message_id).add("redelivered", context.redelivered ? "true" : "false");
  if (context.wants_ack && context.spoken == version::v1_2) writer.add("ack", context.message_id);
  if (has_native) {
    add_native_headers(writer, native, properties);
  } else {
    add_converted_headers(writer, properties, config);
  }
  const auto body = char_span(message.body());
  // ActiveMQ's clients recognize a text message by its missing length.
  const bool is_text =
      config.dialect == dialect_kind::activemq && message.text() && body.find('\0') == std::string_view::npos;
  if (!is_text) writer.add("content-length", body.size());
  writer.finish(body);
}

}  // namespace posthorn::stomp
