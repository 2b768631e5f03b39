// Lists the messages that were dead-lettered because their handlers crashed the node.
//
// Threads   any.
#pragma once

#include "broker/problems.hpp"

#include <vector>

namespace posthorn {

class crash_log;
struct node_context;

// Each is listed by one node: by the one that has its dead-letter queue until that is empty, or else by the one that
// dead-lettered it. It is listed for a day at most.
[[nodiscard]] std::vector<problem> find_poison_problems(const node_context& node, const crash_log& crashes);

}  // namespace posthorn
