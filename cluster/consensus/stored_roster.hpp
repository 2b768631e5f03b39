// Checks the members that a data directory's log names, before this release changes anything in the directory.
//
// Threads   any; it blocks on the disk. The caller holds the lock of the data directory.
#pragma once

#include "base/result.hpp"

#include <filesystem>

namespace posthorn::cluster {

// Returns `refused` if another member last started with a protocol below `member_protocol_min`.
[[nodiscard]] result<void> check_stored_roster(const std::filesystem::path& data_directory);

}  // namespace posthorn::cluster
