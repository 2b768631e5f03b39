#include "mailbox/message/amqp10_sections.hpp"

namespace posthorn::amqp10 {

namespace {

bool is_body_section(descriptor which) noexcept {
  return which >= descriptor::data && which <= descriptor::amqp_value;
}

bool may_follow(descriptor which, descriptor previous) noexcept {
  if (is_body_section(which) && is_body_section(previous))
    return which == previous && which != descriptor::amqp_value;
  return which > previous;
}

bool has_section_type(descriptor which, const value& section) noexcept {
  if (which == descriptor::amqp_value) return true;
  if (section.inner().is_described()) return false;
  if (which == descriptor::data) return section.type() == value_type::binary;
  const bool is_list =
      which == descriptor::header || which == descriptor::properties || which == descriptor::amqp_sequence;
  return section.is_null() || section.type() == (is_list ? value_type::list : value_type::map);
}

bool is_number_up_to(const value& field, std::uint64_t most) noexcept {
  return field.as_unsigned().value_or(UINT64_MAX) <= most;
}

bool is_valid_header_field(std::size_t position, const value& field) noexcept {
  if (position == header_field::durable || position == header_field::first_acquirer)
    return field.type() == value_type::boolean;
  return is_number_up_to(field, position == header_field::priority ? UINT8_MAX : UINT32_MAX);
}

bool is_valid_property(std::size_t position, const value& field) noexcept {
  switch (position) {
    case property_field::message_id:
    case property_field::correlation_id:
      return field.as_text() || field.as_binary() || field.as_unsigned() || field.type() == value_type::uuid;
    case property_field::user_id: return field.as_binary() || field.as_text();
    case property_field::absolute_expiry_time:
    case property_field::creation_time: return field.type() == value_type::timestamp;
    case property_field::group_sequence: return is_number_up_to(field, UINT32_MAX);
    default: return field.as_text().has_value();
  }
}

template <class Check>
result<void> check_section_fields(const value& section, std::span<const std::string_view> names,
                                  Check is_valid) {
  auto fields = section.elements();
  for (std::size_t position = 0; position < names.size() && !fields.empty(); ++position, ++fields) {
    if (!(*fields).is_null() && !is_valid(position, *fields))
      return refused("the message's field '" + std::string{names[position]} + "' has the wrong type");
  }
  return {};
}

// Returns null for a section that is not stored before the body.
value* metadata_section(message_sections& message, descriptor which) noexcept {
  switch (which) {
    case descriptor::header: return &message.header;
    case descriptor::message_annotations: return &message.message_annotations;
    case descriptor::properties: return &message.properties;
    case descriptor::application_properties: return &message.application_properties;
    default: return nullptr;
  }
}

}  // namespace

value message_sections::body_value() const noexcept {
  const auto section = value::of(body);
  return section.described_as() == descriptor::amqp_value ? section.inner() : value{};
}

result<message_sections> parse_message(std::string_view payload) {
  message_sections out;
  for (descriptor previous{}; !payload.empty();) {
    const auto* const start = payload.data();
    const auto section = value::read(payload);
    if (!section) return refused("invalid message: " + section.error().text);
    const auto which = section->described_as();
    if (which < descriptor::header || which > descriptor::footer)
      return refused("the message contains a value that is not a section");
    if (which == descriptor::footer ? !out.footer.empty() : !may_follow(which, previous))
      return refused("the message's section " + std::string{symbol_of(which)} +
                     " is repeated or out of order");
    if (!has_section_type(which, *section))
      return refused("the message's section " + std::string{symbol_of(which)} + " has the wrong type");
    if (auto* kept = metadata_section(out, which)) *kept = *section;
    if (is_body_section(which)) out.body = {out.body.empty() ? start : out.body.data(), payload.data()};
    if (which == descriptor::footer) out.footer = {start, payload.data()};
    // The client rhea writes the footer before the body.
    previous = which == descriptor::footer && out.body.empty() ? descriptor::application_properties : which;
  }
  static constexpr std::array<std::string_view, 5> header_names{"durable", "priority", "ttl",
                                                                "first-acquirer", "delivery-count"};
  auto checked = check_section_fields(out.header, header_names, is_valid_header_field);
  if (checked) checked = check_section_fields(out.properties, property_names, is_valid_property);
  if (!checked) return checked.error();
  return out;
}

std::optional<body_prefix> take_body_prefix(std::string_view& input) noexcept {
  if (!input.starts_with('\0')) return std::nullopt;
  auto rest = input.substr(1);
  const auto name = value::take(rest);
  if (!name || name->is_described() || rest.empty()) return std::nullopt;
  const auto which = name->as_descriptor();
  const auto code = static_cast<std::uint8_t>(rest[0]);
  const bool is_binary = code == 0xa0 || code == 0xb0, is_string = code == 0xa1 || code == 0xb1;
  const std::size_t width = code < 0xb0 ? 1 : 4;
  if ((which != descriptor::data && which != descriptor::amqp_value) || (!is_binary && !is_string) ||
      rest.size() <= width)
    return std::nullopt;
  body_prefix out{input.substr(0, input.size() - rest.size() + 1 + width), 0, is_string};
  for (const char byte : rest.substr(1, width))
    out.content_size = out.content_size << 8U | static_cast<std::uint8_t>(byte);
  input.remove_prefix(out.bytes.size());
  return out;
}

std::optional<message_sections> parse_native(std::string_view native) noexcept {
  if (!native.starts_with(native_format)) return std::nullopt;
  native.remove_prefix(1);
  message_sections out;
  while (!native.empty()) {
    const auto* const start = native.data();
    if (take_body_prefix(native)) {
      out.body = {out.body.empty() ? start : out.body.data(), native.data()};
      continue;
    }
    const auto section = value::take(native);
    const auto which = section ? section->described_as() : descriptor::unknown;
    if (auto* kept = metadata_section(out, which); kept != nullptr && out.body.empty()) {
      *kept = *section;
    } else if (which == descriptor::footer && native.empty()) {
      out.footer = {start, native.data()};
    } else {
      return std::nullopt;
    }
  }
  return out;
}

bool append_body_sections(std::string& out, std::string_view prefixes, std::string_view body) {
  if (prefixes.empty()) out += std::exchange(body, {});
  while (const auto prefix = take_body_prefix(prefixes)) {
    if (prefix->content_size > body.size()) return false;
    out.append(prefix->bytes).append(body.substr(0, prefix->content_size));
    body.remove_prefix(prefix->content_size);
  }
  return body.empty();
}

bool is_valid_native(std::string_view native, std::string_view body,
                     std::optional<std::string_view> user_id) {
  const auto stored = parse_native(native);
  if (!stored) return false;
  const auto metadata_size = native.size() - 1 - stored->body.size() - stored->footer.size();
  if (metadata_size > message_metadata_size_max) return false;
  std::string whole{native.substr(1, metadata_size)};
  if (!append_body_sections(whole, stored->body, body)) return false;
  whole += stored->footer;
  const auto message = parse_message(whole);
  // The sizes differ if an encoded body contains sections of another kind.
  if (!message || message->body.size() != stored->body.size() + body.size() ||
      message->footer != stored->footer)
    return false;
  const auto claimed = message->property(property_field::user_id).content();
  return claimed.empty() || claimed == user_id;
}

}  // namespace posthorn::amqp10
