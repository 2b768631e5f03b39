// posthorn cluster start-local: several nodes on this machine, as children of one command and in one terminal.
#pragma once

#include "cli/command.hpp"

#include <string>

namespace posthorn {

struct local_cluster_plan {
  static constexpr unsigned count_max = 9;

  unsigned count = 3;
  std::string directory = "posthorn-cluster";
  unsigned port = 5701;  // the AMQP port of the first node, if it is free
};

// Returns when all nodes have ended.
exit_code run_local_cluster(const command_context& context, const local_cluster_plan& plan);

}  // namespace posthorn
