// Converts the items of watches and reads, and those of a token's holder (docs/internals/worker-protocol.md). The gateway and
// the test server share these functions.
//
// Threads   any.
// Errors    `invalid_item`.
#pragma once

#include "durable/live/live_hub.hpp"
#include "durable/live/token_gate.hpp"
#include "durable/workers/protocol/item.hpp"

namespace posthorn::live {

// Returns true for a call that is a watch or a read.
[[nodiscard]] bool is_poll_call(const workers::item& call);
[[nodiscard]] poll poll_of_call(const workers::item& call, std::string_view user_text);
[[nodiscard]] workers::item poll_reply_item(std::int64_t id, const poll_answer& answer);

// Returns true if the holder's token allows this `call` item.
[[nodiscard]] bool is_allowed_call(const token_gate& gate, const token_holder& holder,
                                   const workers::item& call);
// Returns a `reply` item as a holder may see it, or nullopt if it needs no change.
[[nodiscard]] std::optional<workers::item> reply_for_holder(const workers::item& reply);

}  // namespace posthorn::live
