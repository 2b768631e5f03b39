// Opens LMDB's environments.
//
// Several processes may have one store open: the node that owns it, and those that copy it. LMDB keeps them from using
// pages that one of them still reads by a table in `lock.mdb`, where a reader stands under the id of its process, and by
// locks on that file, which say that the process lives. Two things follow:
//
//   - Such locks belong to a process as a whole, and go when it closes the file once. So a process has an environment open
//     only once: whoever wants it again gets it by `opened_here`.
//   - Processes of two containers may have the same id. The one that comes second cannot read; a copy passes the ids that
//     a node is likely to have (persist/tools/backup.cpp).
//
// Threads   any.
#pragma once

#include "base/result.hpp"
#include "persist/lmdb/transaction.hpp"

#include <cstdint>
#include <filesystem>

namespace posthorn {

// The bytes to which a store may grow, as address space: `most`, or where there is less of that, down to `least`. 0: the
// size that the store names itself.
struct map_range {
  std::uint64_t least = 0, most = 0;
};

// Opens an environment with LMDB's locks. `flags` are LMDB's.
//
// Errors   `refused`: this process has it open, or a process with the same id in another container has; or there is not
//          enough address space. `corrupted`: these are not LMDB's files.
[[nodiscard]] result<environment_ptr> open_environment(const std::filesystem::path& directory, unsigned flags,
                                                       map_range map = {});

// The same in a process that was forked to do nothing else. It asks nobody what its parent had open.
[[nodiscard]] result<environment_ptr> open_environment_in_child(const std::filesystem::path& directory,
                                                                unsigned flags);

// Opens an environment only to look at it, for whoever holds the directory_lock: without a lock file, and with a map no
// larger than the content.
[[nodiscard]] result<environment_ptr> open_to_look(const std::filesystem::path& directory);

// The environment that `open_environment` has opened in this process, as long as somebody holds it; null: there is none.
[[nodiscard]] environment_ptr opened_here(const std::filesystem::path& directory);

}  // namespace posthorn
