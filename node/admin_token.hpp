// The file `admin-token` in the data directory of a running node. A program that can read it is an
// administrator of the node without a broker user (docs/operating/access.md).
//
// The file names a Unix socket in Linux's abstract namespace, and a token that the client sends there before
// its HTTP request. No TCP port accepts the token, and it is valid only until the node stops. The socket has
// no file, so it works for a directory path of any length, and tools that copy the directory see only
// regular files.
//
// Threads   any; the functions wait for the disk.
#pragma once

#include "base/result.hpp"

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

struct admin_token {
  static constexpr const char* file_name = "admin-token";
  static constexpr std::size_t secret_size = 64;

  struct listener {
    std::string address;
    std::uint16_t port = 0;
    bool is_tls = false;
  };

  std::string socket;  // without the leading null byte
  std::string secret;
  std::vector<listener> listeners;  // of the management API; the command line compares --url with them
  uid_t owner = 0;                  // of the file; set by `read_admin_token`

  // A client sends this instead of `secret` to speak node/processes/run_protocol.hpp instead of HTTP.
  [[nodiscard]] std::string run_secret() const { return '!' + secret.substr(1); }
};

// Returns a token with a random socket name and a random secret.
[[nodiscard]] result<admin_token> new_admin_token();

// Replaces the file atomically. Only users who may read the store may read it.
[[nodiscard]] result<void> write_admin_token(const std::filesystem::path& directory,
                                             const admin_token& token);

// Returns nullopt if the file is missing, unreadable or malformed.
[[nodiscard]] std::optional<admin_token> read_admin_token(const std::filesystem::path& directory);

// Returns a connected, non-blocking descriptor that the caller owns. Returns nullopt if no process listens, or
// if the listening process runs as another user than the file's owner: after a crash, anybody can take the name.
[[nodiscard]] std::optional<int> connect_to_admin_socket(const admin_token& token);

}  // namespace posthorn
