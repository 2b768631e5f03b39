// Every node remembers the messages that pass through a recent-history exchange on any node, so that the node
// where a binding is created can replay them. If the link to a node is full, the message is missing from that
// node's history.
//
// Threads   the cluster's.
#pragma once

#include "cluster/links/links.hpp"

#include <string>

namespace posthorn {

class broker;
struct remember;

namespace cluster {

void send_history(links& network, node_number to, const std::string& vhost, const remember& what);
// Returns `corrupted` if the frame is not a valid history frame.
[[nodiscard]] result<void> take_history(broker& running, const frame& sent);

}  // namespace cluster
}  // namespace posthorn
