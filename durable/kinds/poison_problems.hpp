// Lists the messages that were dead-lettered because their handlers crashed the node.
//
// Threads   any.
#pragma once

#include "broker/telemetry/problems.hpp"

#include <vector>

namespace posthorn {

class crash_log;
struct node_context;

// Each message is listed by one node: the node that has its dead-letter queue, until that queue is empty, or
// else the node that dead-lettered it. It is listed for at most a day.
[[nodiscard]] std::vector<problem> find_poison_problems(const node_context& node, const crash_log& crashes);

}  // namespace posthorn
