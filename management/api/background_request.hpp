// The handlers for messages, moves and the bin share these: who may, and how an answer is made that has to wait for actors.
#pragma once

#include "management/api/call.hpp"
#include "management/views/repair_view.hpp"

#include <functional>
#include <optional>
#include <string>

namespace posthorn::http {

// Refuses as `refusal_to_see` does, and where the node has no messages to show. Nothing: the user may.
[[nodiscard]] std::optional<response> refusal_to_look(const call& asked, const std::string& vhost,
                                                      const std::string& queue);
// Whoever takes messages out needs the permission to configure the queue as well.
[[nodiscard]] std::optional<response> refusal_to_take(const call& asked, const std::string& vhost,
                                                      const std::string& queue);

// Answers with what `work` gives, which runs on another thread and must not keep the call.
void answer_by_errand(const call& asked, const responder& answer, std::function<response(repair_view&)> work);

}  // namespace posthorn::http
