// The sections of an AMQP 1.0 message, as it travels and as an envelope stores it.
//
// The native metadata is the byte 1, followed by the message without its delivery annotations and without the
// envelope's body. Data sections and a string or binary amqp-value keep their prefix, which ends with the size.
// Other body sections are the envelope's body as a whole. This format is stored.
//
// Threads   plain values, which are views into the input.
#pragma once

#include "mailbox/message/amqp10_value.hpp"
#include "mailbox/message/envelope.hpp"

#include <array>

namespace posthorn::amqp10 {

// Positions in the lists `header` and `properties`.
namespace header_field {
enum : std::uint8_t { durable, priority, ttl, first_acquirer, delivery_count };
}
namespace property_field {
enum : std::uint8_t {
  message_id,
  user_id,
  to,
  subject,
  reply_to,
  correlation_id,
  content_type,
  content_encoding,
  absolute_expiry_time,
  creation_time,
  group_id,
  group_sequence,
  reply_to_group_id,
};
}
inline constexpr std::array<std::string_view, 13> property_names{
    "message-id",       "user-id",          "to",
    "subject",          "reply-to",         "correlation-id",
    "content-type",     "content-encoding", "absolute-expiry-time",
    "creation-time",    "group-id",         "group-sequence",
    "reply-to-group-id"};

inline constexpr char native_format = 1;
// The limit for header, message annotations, properties and application properties together.
inline constexpr std::size_t message_metadata_size_max = std::size_t{128} << 10;

// A missing section is null or empty.
struct message_sections {
  value header{}, message_annotations{}, properties{}, application_properties{};
  std::string_view body{};    // the body sections; of native metadata, only their prefixes
  std::string_view footer{};  // the encoded section

  [[nodiscard]] value property(std::size_t field) const noexcept { return properties.at(field); }
  // Returns null unless the body is an amqp-value.
  [[nodiscard]] value body_value() const noexcept;
};

// Validates the encoding, the order of the sections, and the types of the fields of header and properties.
[[nodiscard]] result<message_sections> parse_message(std::string_view payload);
// Finds the sections of native metadata without validating their elements.
[[nodiscard]] std::optional<message_sections> parse_native(std::string_view native) noexcept;
// Returns nullopt if the envelope has another origin, or has lost its native metadata.
[[nodiscard]] inline std::optional<message_sections> native_sections(const envelope& message) noexcept {
  return message.origin() == message_origin::amqp10 ? parse_native(chars_of(message.native())) : std::nullopt;
}

// Appends nothing for a missing section.
inline void append_section(std::string& out, const value& section) {
  if (section.is_described()) section.append_to(out);
}

struct body_prefix {
  std::string_view bytes;
  std::size_t content_size;
  bool is_string;
};
// Removes the prefix of a data section, or of a string or binary amqp-value. Other input stays as it is.
[[nodiscard]] std::optional<body_prefix> take_body_prefix(std::string_view& input) noexcept;
// Appends the body sections that these prefixes and an envelope's body make. Returns false if their sizes differ.
[[nodiscard]] bool append_body_sections(std::string& out, std::string_view prefixes, std::string_view body);

// Checks that native metadata from another cluster makes a valid message with this body, and that it has no
// user-id other than the one that the broker validates.
[[nodiscard]] bool is_valid_native(std::string_view native, std::string_view body,
                                   std::optional<std::string_view> user_id);

}  // namespace posthorn::amqp10
