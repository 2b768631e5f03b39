// LMDB's lock.mdb: the table of its readers, which all processes that use the store write through a shared map.
//
// A page of such a map that has no block on a full disk ends the process with SIGBUS. So the blocks are there before the map
// is; and where a file system wants a new block for each change (btrfs, before Linux 6.17), the thread that writes waits for
// room instead, and says so once.
#pragma once

#include "base/result.hpp"

#include <filesystem>

namespace posthorn {

// To be called before LMDB opens the environment in `directory`. `overloaded`: the disk is full.
[[nodiscard]] result<void> reserve_lock_file(const std::filesystem::path& directory, unsigned readers);

// From now on, the process waits where it would end for want of room. Faults elsewhere go to the handler that was there.
void wait_for_room_in_lock_file();
// For the handler of such a signal: true if `address` lies in a map of a lock.mdb, after a moment; the write is to be tried again.
[[nodiscard]] bool waited_for_lock_file(const void* address) noexcept;
// Whether some thread waited just now.
[[nodiscard]] bool lock_file_lacks_room() noexcept;

}  // namespace posthorn
