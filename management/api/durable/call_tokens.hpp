// Call tokens over HTTP: their issue, and what their holders may do and see (docs/services/live.md).
//
// Threads   any.
#pragma once

#include "durable/live/token_gate.hpp"
#include "management/api/core/call.hpp"

#include <optional>
#include <variant>

namespace posthorn::http {

// POST /api/tokens
void create_call_token(const call& asked, const responder& answer);

// Returns the call token in the request's header or query, or an empty string.
[[nodiscard]] std::string call_token_in(const request& asked);
// Checks the token, and that the request is a call at all.
[[nodiscard]] std::variant<live::holder_ptr, response> holder_of(const node_parts& node,
                                                                 const request& asked);
// Returns 403 if the call has a token that does not allow it.
[[nodiscard]] std::optional<response> refusal_to_holder(const call& asked);
[[nodiscard]] response holder_over_limit();
// Replaces the reasons of errors that a holder must not see.
[[nodiscard]] response response_for_holder(response told);

}  // namespace posthorn::http
