// How many processors the process may keep busy.
//
// Threads   from any. Reads files of the kernel, which takes some microseconds and never waits for a disk.
#pragma once

#include <filesystem>

namespace posthorn {

// Those that it may run on, by its affinity and its set of processors, or, if that is less, what its control groups give it
// of their time, rounded up. At least 1. `root` is where /proc and /sys stand; a test has its own.
[[nodiscard]] unsigned processors_at_hand(const std::filesystem::path& root = "/");

}  // namespace posthorn
