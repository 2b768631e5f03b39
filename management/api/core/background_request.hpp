// Shared by the handlers for messages, moves and the trash: permission checks, and responses that have to
// wait for actors.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/repair_view.hpp"

#include <functional>
#include <optional>
#include <string>

namespace posthorn::http {

// Returns the error response of `refusal_to_see`, or 404 if the node cannot show messages. Returns nullopt if
// the user may browse the queue.
[[nodiscard]] std::optional<response> refusal_to_look(const call& asked, const std::string& vhost,
                                                      const std::string& queue);
// Removing messages also requires the configure permission on the queue.
[[nodiscard]] std::optional<response> refusal_to_take(const call& asked, const std::string& vhost,
                                                      const std::string& queue);

// Responds with the result of `work`, which runs as a background job and must not refer to `asked`.
void answer_by_errand(const call& asked, const responder& answer, std::function<response(repair_view&)> work);

}  // namespace posthorn::http
