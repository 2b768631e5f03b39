// posthorn cluster recover --from-dir: imports the messages of a former member into the cluster's queues.
#pragma once

#include "cli/command.hpp"

#include <string>

namespace posthorn {

// Without a queue name, it imports all queues of all virtual hosts.
exit_code bring_in(const command_context& context, const std::string& directory, const std::string& vhost,
                   const std::string& queue);

}  // namespace posthorn
