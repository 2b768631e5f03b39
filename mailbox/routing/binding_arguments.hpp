// Some types of exchanges ask something of a binding: of its arguments, or of its key. Texts as RabbitMQ has them.
#pragma once

#include "mailbox/message/field_table.hpp"
#include "mailbox/message/refusal.hpp"
#include "mailbox/message/selector.hpp"
#include "mailbox/routing/headers_index.hpp"

#include <cstdint>
#include <string_view>
#include <variant>

namespace posthorn {

// How a binding of a headers exchange matches [amqp 34].
[[nodiscard]] std::variant<header_match, refusal> header_match_of(const field_table& arguments);

// Returns the selector in the encoded arguments of a stored binding, or null if there is no valid one.
[[nodiscard]] selector_ptr stored_selector(std::string_view arguments);

// The key of a binding to a consistent hash exchange is its weight, from 1 to 10,000.
[[nodiscard]] std::variant<std::uint32_t, refusal> weight_of(std::string_view routing_key);

}  // namespace posthorn
