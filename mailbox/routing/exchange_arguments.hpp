// The arguments of an exchange: what they may hold, and what the exchange does because of them. Texts as RabbitMQ has them.
#pragma once

#include "mailbox/message/field_table.hpp"
#include "mailbox/routing/exchange_type.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace posthorn {

// The part of a message that a consistent hash exchange looks at. A message that does not have it counts as if it were
// empty.
struct hash_source {
  enum class part : std::uint8_t { routing_key, header, message_id, correlation_id, timestamp };
  part of = part::routing_key;
  std::string header;  // its name
};

// Why a new exchange may not have these arguments, in words; nothing: it may. `described` names the exchange. A header or
// property that is not a string fails in RabbitMQ itself (541); here, it is refused.
[[nodiscard]] std::optional<std::string> invalid_exchange_arguments(exchange_type type,
                                                                    const field_table& arguments,
                                                                    const std::string& described);

// The following ones take arguments that were checked. An argument that is not valid counts as not there.

// How an exchange routes a message that has come to it and may go on: a plain type, neither delayed nor deduplicating.
[[nodiscard]] exchange_type routing_type_of(exchange_type type, const field_table& arguments);
// Whether it remembers the messages that have passed it, because nothing passes it twice.
[[nodiscard]] bool remembers_messages(exchange_type type, const field_table& arguments);
[[nodiscard]] hash_source hash_source_of(const field_table& arguments);

}  // namespace posthorn
