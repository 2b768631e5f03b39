// Every node remembers the messages that pass an exchange with a recent history on any node, so that the node where a binding
// is made can replay them. A message for which a link has no room is missing from that node's history.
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
// `corrupted`: the frame is no history.
[[nodiscard]] result<void> take_history(broker& running, const frame& sent);

}  // namespace cluster
}  // namespace posthorn
