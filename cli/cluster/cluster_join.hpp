// `posthorn cluster join`, exposed for the equivalent rabbitmqctl command.
#pragma once

#include "cli/command.hpp"

#include <string>

namespace posthorn {

// A running node restarts as a member, which may take up to `seconds`. A stopped node joins when it starts.
exit_code join_cluster_at(const command_context& context, const std::string& address, unsigned seconds);

}  // namespace posthorn
