// Asks a node what a policy would change, and what a user may do. Neither changes anything.
#pragma once

#include "cli/command.hpp"

#include <string>

namespace posthorn {

// The arguments are those of the request that would set or delete the policy.
exit_code show_policy_plan(const command_context& context, const char* method, const std::string& path,
                           const std::string& body);
// The exit code is 1 if the user lacks the permission.
exit_code show_permission_plan(const command_context& context, const std::string& path_and_query);

}  // namespace posthorn
