// Checks the pages of a store before it is opened, and replaces the file of a member if some are damaged.
//
// A write through a damaged page can destroy sound ones, so such a file is never written again. Instead, all readable records are
// copied into a new file, but only if every lost record belongs to a replicated mailbox. Those mailboxes remain recognizably
// damaged, and their groups are refilled like any damaged replica. The old file stays as data.mdb.damaged until then.
//
// Threads   the caller holds the lock of the directory, and the store is closed.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <filesystem>
#include <string>

namespace posthorn {

struct checked_file {
  bool is_checked = false;        // false: its tables are larger than `size_max`
  std::string rebuilt_because{};  // is empty if the file was sound
};

// `corrupted`: pages are damaged, and the file was left as it is.
[[nodiscard]] result<checked_file> check_or_rebuild(const std::filesystem::path& directory,
                                                    std::uint64_t size_max);
// Removes the file that a rebuild has replaced, if there is one.
void remove_damaged_file(const std::filesystem::path& directory);

}  // namespace posthorn
