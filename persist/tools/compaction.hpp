// Gives the free pages of a store back to the disk, while no node uses it. A copy without them takes the place of the file in one
// step, so that an interruption leaves the store as it was. The disk needs room for that copy.
//
// Errors   those of persist/tools/backup.hpp; `refused` also when a node uses the store, or it belongs to another user.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <filesystem>
#include <functional>

namespace posthorn {

// Returns the new size in bytes. `on_progress` is called with the bytes written so far.
[[nodiscard]] result<std::uint64_t> compact_store(const std::filesystem::path& directory,
                                                  const std::function<void(std::uint64_t)>& on_progress = {});

}  // namespace posthorn
