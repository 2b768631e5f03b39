// Converts an envelope to the message that a consumer gets.
#include "base/readable_text.hpp"
#include "gateway/amqp10/address.hpp"
#include "gateway/amqp10/message.hpp"
#include "gateway/amqp10/message_names.hpp"
#include "mailbox/message/amqp10_annotations.hpp"
#include "mailbox/message/amqp10_fields.hpp"
#include "mailbox/message/delivered_properties.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <charconv>
#include <set>

namespace posthorn::amqp10 {

namespace {

bool fits_symbol(std::string_view text) noexcept {
  return std::all_of(text.begin(), text.end(), [](char c) { return static_cast<unsigned char>(c) < 0x80; });
}

// Returns nullopt beyond the 49 days that a ttl can express, since a shorter one would expire too early.
std::optional<std::uint32_t> ttl_of(std::string_view expiration) noexcept {
  if (expiration.starts_with('+')) expiration.remove_prefix(1);
  std::uint32_t out = 0;
  if (std::from_chars(expiration.data(), expiration.data() + expiration.size(), out).ec != std::errc{})
    return std::nullopt;
  return out;
}

// The entries have the types that RabbitMQ gives them. x-death records only the first time.
void write_death(writer& out, const field_table& death) {
  const auto field = [&](std::string_view name, char type) {
    const auto* found = death.find(name);
    return found != nullptr && found->type == type ? found : nullptr;
  };
  for (const auto* name : {"queue", "exchange"}) {
    if (const auto* text = field(name, 'S')) write_field(out.symbol(name), *text);
  }
  if (const auto* reason = field("reason", 'S'); reason != nullptr && fits_symbol(*as_string(*reason)))
    out.symbol("reason").symbol(*as_string(*reason));
  if (const auto* count = field("count", 'l'))
    out.symbol("count").uint64(static_cast<std::uint64_t>(*as_integer(*count)));
  if (const auto* time = field("time", 'T')) {
    for (const auto* name : {"first-time", "last-time"}) write_field(out.symbol(name), *time);
  }
  if (const auto* keys = field("routing-keys", 'A')) {
    std::vector<std::string_view> texts;
    for (const auto& key : *as_array(*keys)) {
      if (const auto text = as_string(key); text && is_utf8(*text)) texts.push_back(*text);
    }
    out.symbol("routing-keys").string_array(texts);
  }
  if (const auto* expiration = field("original-expiration", 'S')) {
    if (const auto ttl = ttl_of(*as_string(*expiration))) out.symbol("ttl").uint32(*ttl);
  }
}

void write_deaths(writer& out, const field_array& history) {
  std::string list;
  writer{list}.list([&](writer& elements) {
    for (const auto& entry : history) {
      if (const auto* death = as_table(entry))
        elements.map([&](writer& fields) { write_death(fields, *death); });
    }
  });
  out.map_array(value::of(list));
}

class delivery_encoder {
public:
  delivery_encoder(std::string& buffer, const envelope& message, std::span<const std::byte> properties)
      : buffer_{buffer}, message_{message}, properties_{properties}, native_{native_sections(message)} {
    // A native message takes only the broker's headers from the properties, and most messages have none.
    const auto encoded = headers_of(properties);
    if (encoded.empty() || (native_ && chars_of(encoded).find("x-") == std::string_view::npos)) return;
    if (auto decoded = decode_table(encoded)) headers_ = std::move(*decoded);
  }

  payload_parts encode(const delivery_context& context) {
    buffer_.clear();
    writer out{buffer_};
    out.composite(descriptor::header, [&](writer& fields) { write_header(fields, context); });
    out.described(descriptor::message_annotations).map([&](writer& entries) { write_annotations(entries); });
    if (native_) return with_native_sections();
    write_unless_empty(
        [&] { out.composite(descriptor::properties, [&](writer& fields) { write_properties(fields); }); });
    write_unless_empty([&] {
      out.described(descriptor::application_properties).map([&](writer& entries) {
        write_application_properties(entries);
      });
    });
    return with_converted_body();
  }

private:
  [[nodiscard]] std::optional<std::string_view> text(property which) const noexcept {
    return text_property(properties_, which);
  }
  [[nodiscard]] std::optional<std::string_view> header_string(std::string_view name) const noexcept {
    const auto* found = headers_.find(name);
    return found != nullptr ? as_string(*found) : std::nullopt;
  }
  // Returns false if the key was written already. Strict clients reject a map with a repeated key.
  bool claim(std::string_view name) { return !is_routing_annotation(name) && names_.insert(name).second; }
  static bool is_routing_annotation(std::string_view name) noexcept {
    return name == "x-exchange" || name == "x-routing-key";
  }

  template <class Write>
  void write_unless_empty(const Write& write_section) {
    const auto start = buffer_.size();
    write_section();
    if (value::of(std::string_view{buffer_}.substr(start)).elements().empty()) buffer_.erase(start);
  }

  void write_header(writer& out, const delivery_context& context) const {
    out.boolean(message_.persistent());
    const auto priority = priority_of(properties_);
    priority ? out.uint8(*priority) : out.null();
    const auto expiration = text(property::expiration);
    const auto ttl = expiration ? ttl_of(*expiration) : std::nullopt;
    ttl ? out.uint32(*ttl) : out.null();
    out.boolean(context.first_acquirer).uint32(context.delivery_count);
  }

  // Whether a header of a converted message becomes an annotation. The counts are in the header section.
  [[nodiscard]] bool is_annotation(std::string_view name) const {
    if (name == message_id_header) return text(property::message_id) || !header_string(name);
    if (name == correlation_id_header) return text(property::correlation_id) || !header_string(name);
    if (name == reply_topic_header) return text(property::reply_to) || !header_string(name);
    return name == "CC" || (name.starts_with("x-") && name != publisher_header &&
                            name != acquired_count_header && name != delivery_count_header);
  }

  void write_annotations(writer& out) {
    write_text(out.symbol("x-exchange"), message_.exchange());
    write_text(out.symbol("x-routing-key"), message_.routing_key());
    if (const auto type = text(property::type);
        !native_ && type && type != encoded_body_type && claim(type_annotation))
      write_text(out.symbol(type_annotation), *type);
    if (const auto* deaths = headers_.find("x-death");
        deaths != nullptr && deaths->type == 'A' && claim("x-opt-deaths"))
      write_deaths(out.symbol("x-opt-deaths"), *as_array(*deaths));
    for (const auto& [name, field] : headers_) {
      if (name == "x-death" || !(native_ ? is_broker_header(name) : is_annotation(name))) continue;
      const auto key = name == "CC" ? copies_annotation : std::string_view{name};
      if (fits_symbol(key) && claim(key)) write_field(out.symbol(key), field);
    }
    if (!native_ || native_->message_annotations.is_null()) return;
    for (const auto& [key, given] : native_->message_annotations.entries()) {
      const auto name = key.as_text().value_or("");
      if (!is_routing_annotation(name) && !names_.contains(name)) out.copy(key).copy(given);
    }
  }

  void write_id(writer& out, property which, std::string_view header) const {
    const auto id = text(which);
    if (const auto uuid = id ? uuid_of_urn(*id) : std::nullopt) {
      out.uuid(*uuid);
    } else if (id) {
      write_text(out, *id);
    } else if (header_string(header)) {
      write_field(out, *headers_.find(header));
    } else {
      out.null();
    }
  }

  writer& write_reply_to(writer& out) const {
    if (const auto name = text(property::reply_to); name && !name->empty()) {
      // A STOMP publisher gives a destination such as /queue/q, which is an address already.
      const bool is_address = name->starts_with('/') && is_utf8(*name) && parse_address(*name);
      return is_address ? out.string(*name) : out.string(queue_address(*name));
    }
    const auto topic = header_string(reply_topic_header);
    return topic ? out.string(exchange_address(topic_exchange, *topic)) : out.null();
  }

  void write_properties(writer& out) const {
    write_id(out, property::message_id, message_id_header);
    const auto user = text(property::user_id);
    user ? out.binary(*user) : out.null();
    out.null().null();  // to, subject
    write_reply_to(out);
    write_id(out, property::correlation_id, correlation_id_header);
    for (const auto given : {text(property::content_type), text(property::content_encoding)})
      (given && fits_symbol(*given)) ? out.symbol(*given) : out.null();
    out.null();  // absolute-expiry-time
    const auto offsets = property_offsets::scan(properties_);
    const auto seconds =
        offsets ? offsets->value(properties_, property::timestamp) : std::span<const std::byte>{};
    write_field(out, seconds.empty()
                         ? field_value{}
                         : field_value::of_timestamp(big_endian::load<std::uint64_t>(seconds.data())));
    if (const auto group = text(property::app_id); group && is_utf8(*group)) out.string(*group);
  }

  void write_application_properties(writer& out) {
    for (const auto& [name, field] : headers_) {
      if (!name.starts_with("x-") && field.type != 'A' && field.type != 'F' && is_utf8(name) && claim(name))
        write_field(out.string(name), field);
    }
  }

  payload_parts with_native_sections() {
    append_section(buffer_, native_->properties);
    append_section(buffer_, native_->application_properties);
    const auto body = chars_of(message_.body());
    auto later_prefixes = native_->body;
    const auto first = take_body_prefix(later_prefixes);
    if (later_prefixes.empty() && (!first || first->content_size == body.size()))
      return {buffer_.append(native_->body), body, native_->footer};
    const auto start = buffer_.size();
    if (append_body_sections(buffer_, native_->body, body)) return {buffer_, {}, native_->footer};
    buffer_.erase(start);
    return with_converted_body();
  }

  // Any publisher can claim the type of an encoded body, so the claim is checked.
  [[nodiscard]] bool has_encoded_body() const {
    if (text(property::type) != encoded_body_type &&
        text(property::content_type) != encoded_body_content_type)
      return false;
    const auto sections = parse_message(chars_of(message_.body()));
    return sections && !sections->body.empty() &&
           sections->body.size() + sections->footer.size() == message_.body().size();
  }

  payload_parts with_converted_body() {
    const auto body = chars_of(message_.body());
    if (message_.text()) {
      writer{buffer_}.described(descriptor::amqp_value).prefix(value_type::string, body.size());
    } else if (!has_encoded_body()) {
      writer{buffer_}.described(descriptor::data).prefix(value_type::binary, body.size());
    }
    return {buffer_, body};
  }

  std::string& buffer_;
  const envelope& message_;
  std::span<const std::byte> properties_;
  std::optional<message_sections> native_;
  field_table headers_;
  std::set<std::string_view> names_;
};

}  // namespace

payload_parts encode_message(std::string& buffer, const envelope& message,
                             std::span<const std::byte> properties, const delivery_context& context) {
  return delivery_encoder{buffer, message, properties}.encode(context);
}

}  // namespace posthorn::amqp10
