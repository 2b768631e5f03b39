#include "gateway/links/amqp10_converter.hpp"

#include "gateway/amqp10/message.hpp"
#include "gateway/links/link_end.hpp"
#include "mailbox/message/amqp10_fields.hpp"

#include <algorithm>

namespace posthorn::gateway {
namespace {

template <class Value>
Value forwardable(result<Value> given) {
  if (!given) throw link_failure{one_line("source: a message cannot be forwarded: " + given.error().text)};
  return std::move(*given);
}

void copy_section(std::string& out, const amqp10::value& section) {
  if (section.is_described()) section.append_to(out);
}

void write_edited_map(std::string& out, amqp10::descriptor which, const amqp10::value& section,
                      const field_table& edits) {
  if (edits.empty()) return copy_section(out, section);
  amqp10::writer{out}.described(which).map([&](amqp10::writer& w) {
    for (const auto& [key, kept] : section.entries()) {
      if (const auto name = key.as_text(); !name || !edits.contains(*name)) w.copy(key).copy(kept);
    }
    for (const auto& [name, given] : edits)
      amqp10::write_field(which == amqp10::descriptor::message_annotations ? w.symbol(name) : w.string(name),
                          given);
  });
}

void write_edited_property(amqp10::writer& out, std::size_t index, const field_value& given) {
  namespace field = amqp10::property_field;
  switch (index) {
    case field::user_id: out.binary(as_string(given).value()); break;
    case field::content_type:
    case field::content_encoding: out.symbol(as_string(given).value()); break;
    case field::absolute_expiry_time:
    case field::creation_time: out.timestamp(as_integer(given).value()); break;
    case field::group_sequence: out.uint32(static_cast<std::uint32_t>(as_integer(given).value())); break;
    default: out.string(as_string(given).value());
  }
}

void write_edited_properties(std::string& out, const amqp10::value& section, const field_table& edits) {
  if (edits.empty()) return copy_section(out, section);
  amqp10::writer{out}.composite(amqp10::descriptor::properties, [&](amqp10::writer& w) {
    auto fields = section.elements();
    std::string key;
    for (std::size_t index = 0; index < amqp10::property_names.size(); ++index) {
      key = amqp10::property_names[index];
      std::replace(key.begin(), key.end(), '-', '_');
      const auto kept = fields.next();
      if (const auto* const given = edits.find(key)) {
        write_edited_property(w, index, *given);
      } else {
        w.copy(kept);
      }
    }
  });
}

}  // namespace

amqp10_converter::amqp10_converter(const link_spec& spec)
    : route_{spec.route}, annotations_{route_.message_annotations} {
  if (!route_.adds_forward_headers) return;
  annotations_.set("x-opt-shovelled-by", field_value::of_string(spec.cluster_name));
  annotations_.set("x-opt-shovel-type", field_value::of_string("dynamic"));
  annotations_.set("x-opt-shovel-name", field_value::of_string(route_.options.name));
}

parcel_message amqp10_converter::decode(const parcel_message& message, std::int64_t date) {
  const auto sections = forwardable(amqp10::parse_message(amqp10::chars_of(message.body)));
  const auto name = [&](std::string_view annotation) {
    return cut_between_characters(sections.message_annotations.find(annotation).as_text().value_or(""),
                                  envelope::name_size_max);
  };
  decoded_ = forwardable(amqp10::envelope_of(sections, {name("x-exchange"), name("x-routing-key"), date}));
  return {message.position,       false,
          decoded_->exchange(),   decoded_->routing_key(),
          decoded_->properties(), decoded_->body(),
          decoded_->source()};
}

parcel_message amqp10_converter::encode(const parcel_message& message, std::int64_t date) {
  auto payload = amqp10::chars_of(message.body);
  if (!route_.source.address) {
    const auto whole =
        make_envelope(message.exchange, message.routing_key, message.properties,
                      delivery_mode_of(message.properties) == 2, message.body, {}, message.source);
    std::string buffer;
    const auto parts =
        amqp10::encode_message(buffer, *whole, whole->properties(), {.first_acquirer = !message.redelivered});
    payload = encoded_.assign(parts.head).append(parts.body).append(parts.tail);
  }
  encoded_ = edited(payload, date);
  return {.position = message.position, .body = amqp10::bytes_of(encoded_)};
}

// Delivery annotations are for one hop, and are left out.
std::string amqp10_converter::edited(std::string_view payload, std::int64_t date) const {
  const auto sections = forwardable(amqp10::parse_message(payload));
  auto annotations = annotations_;
  if (route_.adds_timestamp_header) annotations.set("x-opt-shovelled-timestamp", field_value::of_long(date));
  std::string out;
  out.reserve(payload.size());
  copy_section(out, sections.header);
  write_edited_map(out, amqp10::descriptor::message_annotations, sections.message_annotations, annotations);
  write_edited_properties(out, sections.properties, route_.properties);
  write_edited_map(out, amqp10::descriptor::application_properties, sections.application_properties,
                   route_.application_properties);
  out.append(sections.body).append(sections.footer);
  return out;
}

}  // namespace posthorn::gateway
