// The consumer arguments `x-selector` and `x-browse` (docs/broker/selectors.md).
//
// Threads   a plain function.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <optional>
#include <string_view>

namespace posthorn {

inline constexpr std::string_view browse_argument = "x-browse";

// Refuses a selector that some member of the cluster cannot parse yet.
[[nodiscard]] std::optional<refusal> check_members_support(const node_context& node,
                                                           const message_selector& selector);

// Checks both arguments, and sets `selector` and `browse_from` in `spec`, whose other fields are set already.
[[nodiscard]] std::optional<refusal> apply_selection(const node_context& node, const queue_port& queue,
                                                     const field_table& arguments, consumer_spec& spec);

}  // namespace posthorn
