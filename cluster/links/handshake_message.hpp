// The handshake messages between two nodes (cluster/links/link.capnp), and the check that rejects
// incompatible nodes.
//
// Threads   pure functions.
#pragma once

#include "cluster/links/links.hpp"
#include "cluster/links/session.hpp"

#include <variant>

namespace posthorn::cluster::linking {

struct hello {
  node_identity node{};
  std::uint64_t process = 0;  // distinguishes a node from one that runs on a copy of its store
  std::size_t lane_index = small_lane;
  // Two nodes speak the highest version that both know.
  std::uint16_t version_min = 1, version_max = 1;
};
struct spare {};
struct rejection {
  std::string words;
};
using handshake_message = std::variant<hello, offer, choice, spare, rejection>;

// Prefixes the message with its size, in four bytes.
[[nodiscard]] std::string encode(const handshake_message& message);
// Removes one message from the front of the buffer. Returns nullopt if it is not complete yet.
[[nodiscard]] result<std::optional<handshake_message>> take_greeting(std::string& octets);

// Both sides reach the same result, each with an error message from its own point of view.
[[nodiscard]] result<void> check_match(const hello& ours, const hello& theirs);
[[nodiscard]] std::string words_for_copy(const node_identity& one, const node_identity& other);
// "'mq1' at host:25672"
[[nodiscard]] std::string described(const node_identity& node);

}  // namespace posthorn::cluster::linking
