// Recognizes from the first bytes of a connection that the other side is not a cluster node, and provides an
// error message for each side.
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

// Returns nullopt if the bytes may be the start of TLS.
[[nodiscard]] std::optional<non_peer_client> non_peer_client_of(std::string_view first);

}  // namespace posthorn::cluster::linking
