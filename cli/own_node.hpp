// Finds the node whose data directory this user can read, so that a command needs no broker user there
// (node/admin_token.hpp).
//
// Threads   any; the functions wait for the disk.
#pragma once

#include "base/result.hpp"
#include "cli/http_client.hpp"
#include "node/admin_token.hpp"

#include <cstdint>
#include <string>

namespace posthorn {

struct node_choice {
  std::string data_dir;  // from --data-dir; empty if the option is absent
  bool has_url = false;  // from --url or POSTHORN_URL
  bool has_credentials = false;
};

// Sets `access.data_dir` unless credentials were given. Without a given URL, it may also set `access.url` to the
// address of the directory's node. Fails only if --data-dir names no node that the command can use.
[[nodiscard]] result<void> find_own_node(const node_choice& given, node_access& access);

// Returns true if a TCP connection to this host and port would reach the node that wrote the token.
[[nodiscard]] bool is_listener_of(const admin_token& token, const std::string& host, std::uint16_t port);

// Returns true for `localhost`, a loopback address, and this machine's name with or without its domain.
[[nodiscard]] bool is_this_machine(const std::string& host);

}  // namespace posthorn
