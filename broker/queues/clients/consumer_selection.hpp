// The consumer arguments `x-selector` and `x-browse` (docs/broker/selectors.md).
//
// Threads   a plain function.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <optional>
#include <string_view>

namespace posthorn {

inline constexpr std::string_view browse_argument = "x-browse";

// Checks both arguments, and sets `selector` and `browse_from` in `spec`, whose other fields are set already.
[[nodiscard]] std::optional<refusal> apply_selection(const queue_port& queue, const field_table& arguments,
                                                     consumer_spec& spec);

}  // namespace posthorn
