// Converts the messages of a shovel that has an AMQP 1.0 end. A section that the shovel does not edit keeps its
// bytes [link 11].
//
// Threads   a plain value.
// Errors    `link_failure` for a malformed message.
#pragma once

#include "gateway/links/link_spec.hpp"
#include "mailbox/message/link_parcel.hpp"

namespace posthorn::gateway {

// Each result is valid until the next call. `date` is in milliseconds.
class amqp10_converter {
public:
  // `spec` outlives it.
  explicit amqp10_converter(const link_spec& spec);

  // For an AMQP 1.0 source and another destination.
  [[nodiscard]] parcel_message decode(const parcel_message& message, std::int64_t date);
  // For any source and an AMQP 1.0 destination.
  [[nodiscard]] parcel_message encode(const parcel_message& message, std::int64_t date);

private:
  [[nodiscard]] std::string edited(std::string_view payload, std::int64_t date) const;

  const shovel_definition& route_;
  field_table annotations_;
  envelope_ptr decoded_;
  std::string encoded_;
};

}  // namespace posthorn::gateway
