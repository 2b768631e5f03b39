// Shared by the handlers that start moves.
#pragma once

#include "management/api/core/call.hpp"
#include "management/api/messaging/move_request.hpp"

#include <optional>

namespace posthorn::http {

// Sending messages on requires a publisher's permissions. Sets `order.may_use_key`, and returns nullopt if the
// user has them.
[[nodiscard]] std::optional<response> refusal_to_send_on(const call& asked, move_order& order);
// Responds with the plan or the status of the move. The caller has checked the permissions.
void run_move(const call& asked, const responder& answer, move_request wanted);

}  // namespace posthorn::http
