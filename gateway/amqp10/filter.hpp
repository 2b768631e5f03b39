// Translates the filter set of a source into a selector and consumer arguments [amqp10 11] [amqp10 12].
//
// Threads   a pure function.
#pragma once

#include "mailbox/message/amqp10_value.hpp"
#include "mailbox/message/field_table.hpp"

namespace posthorn::amqp10 {

struct filter_context {
  bool is_stream = false;        // the stream filters apply only to streams
  std::string_view publisher{};  // the connection's value of `publisher_header`; no-local needs it
};

struct applied_filters {
  std::string selector{};   // all conditions as one x-selector, for the consumer or the binding; may be empty
  field_table arguments{};  // x-stream-offset, x-stream-filter and x-stream-match-unfiltered
  bool no_local = false;    // the selector needs the connection to mark its publishes
  std::string echo{};       // the encoded filter set of the attach reply; empty if no filter applies
};

// Skips unknown filters. A known filter with an invalid value is an error, which is an amqp:invalid-field.
[[nodiscard]] result<applied_filters> apply_filters(const value& filter_set, const filter_context& context);

}  // namespace posthorn::amqp10
