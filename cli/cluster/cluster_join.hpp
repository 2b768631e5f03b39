// `posthorn cluster join`, for the command that says the same in RabbitMQ's words.
#pragma once

#include "cli/command.hpp"

#include <string>

namespace posthorn {

// A node that runs starts anew as a member, which may take so many seconds. One that is stopped joins when it starts.
exit_code join_cluster_at(const command_context& context, const std::string& address, unsigned seconds);

}  // namespace posthorn
