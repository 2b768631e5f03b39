// Decides which calls a call limit covers (docs/services/call-limits.md).
//
// A limit that a non-administrator has created stores that user as its owner, with the user's configure patterns. It then
// covers the first of these that includes a kind of any service, and otherwise all kinds:
//
//   1. the patterns that the owner has in the catalog now
//   2. the stored patterns, because the owner may be external, deleted or locked out
//
// Threads   any. These functions only read the catalog's snapshot, and take no lock that a hub or an actor could hold.
#pragma once

#include <boost/json/object.hpp>

#include <string_view>

namespace posthorn {
class access_registry;
struct node_context;
namespace control {
struct caller;
}
}  // namespace posthorn

namespace posthorn::permits {

// Returns true if a limit of this name is defined, and covers a call whose function belongs to `kind`. That is the
// workflow of a step, or the activity. `is_named` says that the call's option `limit` names the limit.
[[nodiscard]] bool applies(const node_context& node, std::string_view limit, std::string_view kind,
                           bool is_named);

// An owner is {"user": NAME, "configure": [PATTERN], "external": BOOL}, in this field of a definition.
inline constexpr std::string_view owner_field = "owner";

// Returns the owner of a limit that this caller creates. It is null for an administrator, and for the node's program.
[[nodiscard]] boost::json::value owner_for(const control::caller& by);
[[nodiscard]] bool is_same_user(const boost::json::value& owner, const boost::json::value& other);
// Checks the owner in a definitions file, and returns what to store. Throws `control::call_failure`.
[[nodiscard]] boost::json::object checked_owner(const boost::json::value& given);

// Returns the patterns that "KIND/" must match, or an empty list if the limit covers all kinds. The owner may be null.
[[nodiscard]] boost::json::array patterns_of_scope(const access_registry& access,
                                                   const boost::json::value& owner);
// Returns true if the caller may configure kinds of services, and a limit of this owner covers none of them.
[[nodiscard]] bool excludes_kinds_of(const access_registry& access, const boost::json::value& owner,
                                     const control::caller& by);

}  // namespace posthorn::permits
