// posthorn cluster recover --from-dir: what a node still has that is no member any more goes into queues of the cluster.
#pragma once

#include "cli/command.hpp"

#include <string>

namespace posthorn {

// Without a queue's name, it takes all queues of all virtual hosts.
exit_code bring_in(const command_context& context, const std::string& directory, const std::string& vhost,
                   const std::string& queue);

}  // namespace posthorn
