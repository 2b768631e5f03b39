// Questions and requests of a store to its file system, beside those about free space (store_room.hpp).
//
// Threads   any.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string_view>
#include <system_error>

namespace posthorn {

// Creates the directory of a store or a backup, for its owner only. An existing one that every user may access is closed
// to all but its owner, if it belongs to this user and is empty or contains a store. One that only a group shares stays so.
void make_private_directory(const std::filesystem::path& directory, std::error_code& failed);

// Returns when the names in the directory are on disk.
[[nodiscard]] result<void> sync_directory(const std::filesystem::path& directory);

// The same for the names that lead to a new directory: whoever made it, a loss of power could still take it away.
[[nodiscard]] result<void> sync_way_to(const std::filesystem::path& directory);

// The name of a file system whose files lie on another machine, such as "NFS". There LMDB's locks and shared memory, and
// what is synced, hold only as far as that system makes them. Nothing: the file system is none of those that are known to
// be such.
[[nodiscard]] std::optional<std::string_view> network_file_system(const std::filesystem::path& directory);
// The same by the number that statfs gives the file system.
[[nodiscard]] std::optional<std::string_view> network_file_system(std::uint32_t type) noexcept;

}  // namespace posthorn
