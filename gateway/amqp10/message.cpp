// Converts a published message to an envelope.
#include "gateway/amqp10/message.hpp"

#include "base/readable_text.hpp"
#include "gateway/amqp10/address.hpp"
#include "gateway/amqp10/message_names.hpp"
#include "mailbox/message/amqp10_fields.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/delayed.hpp"

#include <algorithm>
#include <set>

namespace posthorn::amqp10 {

namespace {

// Computes the AMQP 0-9-1 properties, which the broker and the other protocols read.
class view_builder {
public:
  view_builder(const message_sections& message, const publish_context& context)
      : message_{message}, context_{context} {
    add_header();
    add_annotations();
    add_application_properties();
    add_properties();
    if (!context.publisher.empty())
      headers_.add(std::string{publisher_header}, field_value::of_string(context.publisher));
  }

  [[nodiscard]] bool is_durable() const noexcept { return view_.delivery_mode == 2; }

  result<std::string> finish(bool has_encoded_body) {
    if (view_.user_id && view_.user_id->size() > envelope::name_size_max)
      return refused("the user-id is longer than 255 bytes");
    if (has_encoded_body) view_.type = encoded_body_type;
    if (!headers_.empty()) view_.headers = std::move(headers_);
    std::string out;
    encode_properties(view_, out);
    return out;
  }

private:
  static void set_if_short(std::optional<std::string>& field, std::optional<std::string_view> text) {
    if (text && text->size() <= envelope::name_size_max) field = *text;
  }
  [[nodiscard]] std::int64_t time_until(std::int64_t date) const noexcept {
    return std::max(date, context_.date) - context_.date;
  }

  void add_header() {
    auto fields = message_.header.elements();
    view_.delivery_mode = fields.next().as_bool() == true ? 2 : 1;
    if (const auto priority = fields.next().as_unsigned())
      view_.priority = static_cast<std::uint8_t>(*priority);
    if (const auto ttl = fields.next().as_unsigned()) view_.expiration = std::to_string(*ttl);
  }

  void add_annotations() {
    if (message_.message_annotations.is_null()) return;
    annotations_ = to_table(message_.message_annotations);
    for (const auto& [name, field] : annotations_) {
      if (name == copies_annotation) {
        headers_.add("CC", field);
      } else if (name == type_annotation) {
        set_if_short(view_.type, as_string(field));
      } else if ((name.starts_with("x-") || name == "traceparent" || name == "tracestate") && claim(name)) {
        headers_.add(name, field);
      }
    }
    delay_ = time_until(delivery_time_in(message_.message_annotations).value_or(0));
    if (delay_ == 0) return;
    claim(scheduled_delay_header);
    headers_.set(scheduled_delay_header, field_value::of_long(delay_));
  }

  void add_application_properties() {
    if (message_.application_properties.is_null()) return;
    for (const auto& [key, given] : message_.application_properties.entries()) {
      const auto name = key.as_text();
      if (!name || given.type() >= value_type::list || !claim(*name)) continue;
      if (auto field = to_field(given)) headers_.add(std::string{*name}, std::move(*field));
    }
  }

  // Returns false if the name is taken or cannot be a header's. CC and BCC would be routing keys.
  bool claim(std::string_view name) {
    return name.size() <= envelope::name_size_max && name != "CC" && name != "BCC" &&
           name != publisher_header && names_.insert(name).second;
  }

  void add_properties() {
    std::size_t position = 0;
    for (const auto& field : message_.properties.elements()) {
      if (!field.is_null()) add_property(position, field);
      ++position;
    }
  }

  // Some clients write 0 for a missing time, and an empty user-id for a missing one.
  void add_property(std::size_t position, const value& field) {
    constexpr std::int64_t ten_years = 315'360'000'000;  // the longest expiration [amqp 29]
    const auto time = field.as_timestamp().value_or(0);
    switch (position) {
      case property_field::message_id: return add_id(field, view_.message_id, message_id_header);
      case property_field::correlation_id: return add_id(field, view_.correlation_id, correlation_id_header);
      case property_field::reply_to: return add_reply_to(field.content());
      case property_field::content_type: return set_if_short(view_.content_type, field.as_text());
      case property_field::content_encoding: return set_if_short(view_.content_encoding, field.as_text());
      case property_field::group_id: return set_if_short(view_.app_id, field.as_text());
      case property_field::user_id:
        if (!field.content().empty()) view_.user_id = field.content();
        return;
      case property_field::creation_time:
        if (time > 0) view_.timestamp = static_cast<std::uint64_t>(time / 1000);
        return;
      case property_field::absolute_expiry_time:
        // The time to live begins when the message enters its queue.
        if (time != 0 && !view_.expiration)
          view_.expiration =
              std::to_string(std::clamp<std::int64_t>(time_until(time) - delay_, 0, ten_years));
        return;
      default: return;
    }
  }

  void add_id(const value& id, std::optional<std::string>& field, std::string_view header) {
    set_if_short(field, id.as_text());
    if (const auto number = id.as_unsigned()) field = std::to_string(*number);
    if (id.type() == value_type::uuid) field = urn_of_uuid(id.content());
    if (!field) headers_.set(header, to_field(id).value_or(field_value{}));
  }

  void add_reply_to(std::string_view text) {
    const auto jms_type = message_.message_annotations.find("x-opt-jms-reply-to").as_unsigned().value_or(0);
    const auto named =
        parse_address(text, jms_type <= 3 ? static_cast<node_type>(jms_type) : node_type::queue);
    if (named && named->exchange == topic_exchange) {
      headers_.set(reply_topic_header, field_value::of_string(named->key));
    } else {
      set_if_short(view_.reply_to, named && named->is_queue() ? std::string_view{named->key} : text);
    }
  }

  const message_sections& message_;
  const publish_context& context_;
  basic_properties view_;
  field_table annotations_, headers_;
  std::set<std::string_view> names_;  // views into the message and into `annotations_`
  std::int64_t delay_ = 0;
};

// Calls `visit(prefix, content)` for each section that is unwrapped. Returns the sections that stay encoded.
template <class Visit>
std::string_view unwrap_body(std::string_view sections, const Visit& visit) {
  while (const auto prefix = take_body_prefix(sections)) {
    expects(prefix->content_size <= sections.size(), "the sections were validated");
    visit(*prefix, sections.substr(0, prefix->content_size));
    sections.remove_prefix(prefix->content_size);
  }
  return sections;
}

}  // namespace

std::optional<std::int64_t> delivery_time_in(const value& annotations) noexcept {
  const auto time = annotations.find(delivery_time_annotation);
  return time.type() == value_type::timestamp ? time.as_timestamp() : time.as_integer();
}

result<envelope_ptr> envelope_of(const message_sections& message, const publish_context& context) {
  if (std::max(context.exchange.size(), context.routing_key.size()) > envelope::name_size_max)
    return refused("the exchange or the routing key is longer than 255 bytes");
  std::string native(1, native_format);
  native.reserve(256);
  for (const auto* section :
       {&message.header, &message.message_annotations, &message.properties, &message.application_properties})
    append_section(native, *section);
  if (const auto size = native.size() - 1; size > message_metadata_size_max) {
    return refused("the message's properties and annotations have " + std::to_string(size) +
                   " bytes, and the limit is " + std::to_string(message_metadata_size_max));
  }
  auto body_size = message.body.size();
  bool is_text = false;
  const auto encoded_body =
      unwrap_body(message.body, [&](const body_prefix& prefix, std::string_view content) {
        native += prefix.bytes;
        body_size -= prefix.bytes.size();
        is_text = prefix.is_string && is_utf8(content);
      });
  native += message.footer;
  if (native.size() > envelope::native_size_max)
    return refused("the message has too many sections, or its footer is too large");
  if (body_size > envelope::body_size_max) return refused("the body is larger than 512 MiB");

  view_builder view{message, context};
  const auto properties = view.finish(!encoded_body.empty());
  if (!properties) return properties.error();
  const envelope_source source{message_origin::amqp10, bytes_of(native), is_text};
  envelope_builder out(context.exchange, context.routing_key, bytes_of(*properties), view.is_durable(),
                       body_size, {}, source);
  unwrap_body(message.body,
              [&](const body_prefix&, std::string_view content) { out.append_body(bytes_of(content)); });
  if (!encoded_body.empty()) out.append_body(bytes_of(encoded_body));
  return out.finish();
}

}  // namespace posthorn::amqp10
