// Finds the settings of Kafka topics that have no effect. The leader of a topic's first partition lists them.
//
// Threads   any.
// Limits    one entry for each setting and virtual host. It names one topic, and counts all.
#pragma once

#include "broker/telemetry/problems.hpp"

#include <memory>
#include <vector>

namespace posthorn {

struct node_context;
class vhost_port;

void find_topic_problems(const node_context& node, const std::vector<std::shared_ptr<vhost_port>>& vhosts,
                         std::vector<problem>& out);

}  // namespace posthorn
