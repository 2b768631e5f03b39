// Copies a message with one header added or replaced.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

// Returns the message itself if its properties are unreadable, or would become too large.
[[nodiscard]] inline envelope_ptr with_header(const envelope_ptr& message, std::string_view name,
                                              field_value value) {
  auto headers = decode_table(headers_of(message->properties()));
  if (!headers) return message;
  headers->set(std::string{name}, std::move(value));
  std::string properties;
  if (!rewrite_properties(message->properties(), {.headers = &*headers}, properties) ||
      properties.size() > envelope::properties_size_max)
    return message;
  auto copy = copy_envelope(*message, {.properties = std::as_bytes(std::span{properties})});
  copy->set_trace_mark(message->trace_mark());
  return copy;
}

}  // namespace posthorn
