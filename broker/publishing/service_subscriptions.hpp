// Puts the subscriptions of each service's current release in force. They are derived from the catalog and never
// stored as bindings, so a deploy changes them all at once, and they outlive their exchanges.
#pragma once

#include <vector>

namespace posthorn {

struct node_context;
struct problem;

// Applies them now and with each new snapshot of the catalog. Call it before the node's actors start.
void follow_service_subscriptions(node_context& node);

// Lists the subscriptions whose exchange or topic is missing. Any thread.
void find_subscription_problems(const node_context& node, std::vector<problem>& out);

}  // namespace posthorn
