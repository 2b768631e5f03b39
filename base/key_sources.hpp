// Where a node finds its master keys: docs/operating/encryption.md.
#pragma once

#include "base/result.hpp"

#include <atomic>
#include <chrono>
#include <filesystem>
#include <string>
#include <vector>

namespace posthorn {

class master_keys;

// The sources of master keys. They are read in this order, followed by the systemd credential `posthorn.key`.
struct key_sources {
  std::vector<std::filesystem::path> files{};  // each has one key per line
  std::string command{};                       // run by /bin/sh; prints one key per line
  std::chrono::milliseconds timeout{30'000};   // for each source
};

// Blocks until all sources are read, or `is_cancelled` is set. The result is empty if there is no source. The
// error is `unreachable` if the command has failed, which may be temporary, and `refused` otherwise.
[[nodiscard]] result<master_keys> read_master_keys(const key_sources& from,
                                                   const std::atomic<bool>* is_cancelled = nullptr);

}  // namespace posthorn
