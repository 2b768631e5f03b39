// Tells from the first octets of a connection that the other side is no node, and finds words for both sides.
//
// Threads   a pure function.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::cluster::linking {

struct non_peer_client {
  std::string speaks;  // "HTTP"
  std::string answer;  // tells a client, in its own protocol, which port this is
};

// Nothing: the octets may begin TLS.
[[nodiscard]] std::optional<non_peer_client> non_peer_client_of(std::string_view first);

}  // namespace posthorn::cluster::linking
