// posthorn cluster drain, resume and rebalance.
#pragma once

#include "cli/command.hpp"

namespace posthorn {

struct drain_order {
  std::string node;  // empty for the node that receives the request
  bool closes_clients = false;
  unsigned seconds = 60;
};

struct rebalance_order {
  bool resets = false;
  unsigned seconds = 600;
};

// Returns when the node leads no group that another node could lead.
exit_code drain_a_node(const command_context& context, const drain_order& given);
exit_code resume_a_node(const command_context& context, const drain_order& given);
// Returns when the rebalancing has finished.
exit_code rebalance_the_cluster(const command_context& context, const rebalance_order& given);

void add_cluster_care(CLI::App& group, command_context& context);

}  // namespace posthorn
