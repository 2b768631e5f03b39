// The values that a selector's identifiers have for one message (docs/broker/selectors.md). They come from the original
// sections of an AMQP 1.0 message, and otherwise from the AMQP 0-9-1 properties.
//
// Ownership   strings in the values are views into the message or into this object.
// Threads     one at a time.
#pragma once

#include "mailbox/message/amqp10_sections.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/selector_syntax.hpp"

namespace posthorn {

// A timestamp gives milliseconds; a binary, a uuid, a char and a decimal give their bytes as a string.
[[nodiscard]] selector_value selector_value_of(const amqp10::value& given) noexcept;

class selector_subject {
public:
  // Both pointers may be null. Missing headers are decoded from the properties when they are needed.
  selector_subject(std::span<const std::byte> properties, const field_table* headers,
                   const envelope* message);
  selector_subject(const selector_subject&) = delete;
  selector_subject& operator=(const selector_subject&) = delete;

  [[nodiscard]] bool has_sections() const noexcept { return sections_.has_value(); }

  // Looks up a name of JMS.
  [[nodiscard]] selector_value identifier(std::string_view name);

  // These look into the sections of AMQP 1.0.
  [[nodiscard]] selector_value header_field(std::size_t position) const;
  [[nodiscard]] selector_value property_field(std::size_t position);
  [[nodiscard]] selector_value annotation(std::string_view name);
  [[nodiscard]] selector_value application_property(std::string_view name);

private:
  [[nodiscard]] selector_value header(std::string_view name, std::int64_t units_per_second = 1);
  [[nodiscard]] selector_value text(property which) const;
  [[nodiscard]] selector_value jms_property(std::string_view name);
  [[nodiscard]] selector_value timestamp() const;

  std::span<const std::byte> properties_;
  const field_table* headers_;
  field_table decoded_headers_;
  std::optional<amqp10::message_sections> sections_;
};

}  // namespace posthorn
