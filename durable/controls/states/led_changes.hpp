// Has actors that this node leads import, migrate or republish their states.
//
// Threads   a reader thread. `done` is called on any thread when all changes are durable.
#pragma once

#include "durable/controls/states/state_requests.hpp"

namespace posthorn::states {

// The request has `for`, which is "import", "migrate" or "republish", and `items`: lines for the first, and otherwise names.
// An import also has the options of its call, and the `user`. The answer has `results`, one for each item. Throws if the
// request is malformed.
void change_led_states(node_context& node, const boost::json::object& request, const answer_handler& done);

// Returns the result for an item that has met this error.
[[nodiscard]] boost::json::object failed_item(const error& why);

}  // namespace posthorn::states
