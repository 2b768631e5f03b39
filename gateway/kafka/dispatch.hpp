// Decodes a request and passes it to its handler. A group request goes to the nodes of its coordinators if this node
// serves them (brokers.hpp).
#pragma once

#include "gateway/kafka/call.hpp"

namespace posthorn::kafka {

// `in` is at the request's body. If it has an error afterwards, nothing was done.
void dispatch(call& c, wire& in);

}  // namespace posthorn::kafka
