// A copy of a store at one moment, also of one that a node is using: whatever was confirmed before it began is in it, and
// nothing half. The copy has no free pages; as a data directory of its own it is started, or verified, like any other.
//
// The node goes on meanwhile. Pages that it frees are not used again until the copy is finished, so that its file grows by
// what is written in that time. The copy is written at a bounded rate and synced as it goes: what another process writes
// to the same disk is what every commit of the node waits for.
//
// Any process may make one, also that of the node itself. One that has not opened the store forks a child to read it.
//
// Errors   `refused`: there is no store to copy, or something stands where the copy is to be; `overloaded`: no room. `corrupted`:
//          the store cannot be read to its end. What was written of the copy is removed.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <filesystem>
#include <functional>
#include <stop_token>

namespace posthorn {

struct backup_request {
  std::filesystem::path from;  // a data directory
  std::filesystem::path to;    // made if it is not there; holds no store yet
  std::uint64_t rate_max = 0;  // bytes per second; 0: as fast as the disk takes it
  bool with_segments = true;   // false: the copy lacks the records of topics
  std::stop_token stop{};      // It interrupts the copy of the tables with an error.
};

// The size of the copy, in bytes. `on_progress` is called with the bytes written so far, on the thread that calls.
[[nodiscard]] result<std::uint64_t> back_up(const backup_request& request,
                                            const std::function<void(std::uint64_t)>& on_progress = {});

}  // namespace posthorn
