// The built-in administrator for programs that can read the node's data directory (docs/operating/access.md).
// It is not stored, is not listed, and has no password, so no login accepts its name. It has all permissions
// everywhere.
//
// Threads   any.
#pragma once

#include "access/user_accounts.hpp"

#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

// No user can be added under this name.
inline constexpr std::string_view directory_admin_name = "(data directory)";

// Finds the user of a request that is already authenticated. Returns null if there is none.
[[nodiscard]] inline std::shared_ptr<const user> find_caller(const user_accounts& users,
                                                             std::string_view name) {
  auto found = users.find(name);
  if (found || name != directory_admin_name) return found;
  return std::make_shared<const user>(user{std::string{name}, {}, {"administrator", "impersonator"}});
}

}  // namespace posthorn
