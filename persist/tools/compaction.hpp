// Returns the free pages of a store to the file system, while no node uses it. A copy without them replaces
// the file atomically, so an interruption leaves the store unchanged. The disk needs free space for that
// copy.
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
