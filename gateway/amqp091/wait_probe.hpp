// Lets the C++ clients ask why a message waits, which AMQP 0-9-1 cannot say.
//
// The client sends access.request, whose realm is the prefix and the name of an actor or queue. Other brokers and
// earlier releases ignore the realm. This node sends an empty basic.return before its access.request-ok:
//
//   exchange      the prefix
//   routing key   the name
//   reply text    the reason, which may be empty
//   reply code    320 if the client should use another node, otherwise 200
#pragma once

#include <string_view>

namespace posthorn::amqp091 {

inline constexpr std::string_view wait_probe_prefix = "amq.posthorn.why:";

}  // namespace posthorn::amqp091
