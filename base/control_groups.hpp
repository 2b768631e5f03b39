// The control groups that the process is in: what a container or a service may take of the machine.
//
// Threads   from any. Reads files of the kernel, which takes some microseconds and never waits for a disk.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <string_view>

namespace posthorn {

enum class group_version : std::uint8_t { first, second };

// Calls `visit` with the folder of the process's group that this controller ("memory", "cpu") keeps, and of each group
// above it: the least limit of all counts. In a container, its own may be what stands at the top. `root` is where /proc and
// /sys stand.
void for_each_group(
    const std::filesystem::path& root, std::string_view controller,
    const std::function<void(const std::filesystem::path& folder, group_version version)>& visit);

}  // namespace posthorn
