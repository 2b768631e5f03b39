// The message annotations that a consumer adds with the outcome `modified` [amqp10 4]. Maps are passed encoded.
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/envelope.hpp"

#include <string>
#include <string_view>

namespace posthorn::amqp10 {

// Whether the broker adds or changes this header after a publish. Native metadata lacks its current value.
[[nodiscard]] bool is_broker_header(std::string_view name) noexcept;

// Returns a map with the entries of both; `later` overrides `earlier`. Either may be empty.
[[nodiscard]] std::string merge_annotations(std::string_view earlier, std::string_view later);

// Returns a copy that has the annotations in its AMQP 1.0 sections. Those that begin with "x-" also become
// headers, except the broker's own. Returns `message` if the map is invalid or the metadata would be too large.
[[nodiscard]] envelope_ptr with_annotations(const envelope_ptr& message, std::string_view map);

}  // namespace posthorn::amqp10
