// Asks a node what a policy would change, and what a user may do. Neither changes anything.
#pragma once

#include "cli/command.hpp"

#include <string>

namespace posthorn {

// The arguments are those of the order that would set or delete the policy.
exit_code show_policy_plan(const command_context& context, const char* method, const std::string& path,
                           const std::string& body);
// Ends with 1 if the user may not.
exit_code show_permission_plan(const command_context& context, const std::string& path_and_query);

}  // namespace posthorn
