// The HTTP request that opens a WebSocket, and its response. net/websocket.hpp has the frames that follow.
//
// Threads   pure functions.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct websocket_upgrade {
  std::string path;  // without the query
  std::string key, origin, authorization;
  std::vector<std::string> subprotocols;
  bool is_same_origin = false;  // The origin names the host and port of the request.
  bool is_forwarded = false;    // It has a header that a reverse proxy adds.
};

// `head` ends with the empty line. Returns nothing unless it is a valid upgrade to version 13.
[[nodiscard]] std::optional<websocket_upgrade> parse_websocket_upgrade(std::string_view head);
// `subprotocol` is empty if the client offered none.
[[nodiscard]] std::string websocket_acceptance(std::string_view key, std::string_view subprotocol);
// Returns true if the origin's host is localhost or a loopback address.
[[nodiscard]] bool is_loopback_origin(std::string_view origin);

}  // namespace posthorn::http
