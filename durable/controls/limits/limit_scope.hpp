// Decides which calls a call limit covers (docs/call-limits.md).
//
// Threads   any. `applies` only reads the catalog's snapshot, and takes no lock that a hub or an actor could hold.
#pragma once

#include <string_view>

namespace posthorn {
struct node_context;
}  // namespace posthorn

namespace posthorn::permits {

// Returns true if a limit of this name is defined, and covers a call whose function belongs to `kind`. That is the
// workflow of a step, or the activity. `is_named` says that the call's option `limit` names the limit.
[[nodiscard]] bool applies(const node_context& node, std::string_view limit, std::string_view kind,
                           bool is_named);

}  // namespace posthorn::permits
