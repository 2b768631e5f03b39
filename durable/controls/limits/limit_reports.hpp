// The metrics and problems of call limits. The node that leads the limits reads them from its store, and wakes no actor.
//
// Threads   any.
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

namespace posthorn::permits {

void add_limit_metrics(const node_context& node, metrics_text& out);
void find_limit_problems(const node_context& node, std::vector<problem>& out);

}  // namespace posthorn::permits
