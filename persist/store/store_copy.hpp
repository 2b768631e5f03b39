// Copies a point-in-time snapshot of a store's tables. The calling process may or may not have the store
// open.
//
// Threads   belongs to one thread, which may be any.
#pragma once

#include "base/result.hpp"
#include "persist/lmdb/descriptor.hpp"

#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <span>
#include <string>
#include <utility>

namespace posthorn {

// Converts `errno` to an error, which is `overloaded` if the disk is full.
[[nodiscard]] error from_errno(const std::string& doing);

// Writes all bytes, and returns when they are synced. A pipe is not synced.
[[nodiscard]] result<void> write_synced(int to, std::span<const std::byte> octets, const std::string& name);

// Reads until `into` is full. Returns a smaller size only at the end of a file or a pipe.
[[nodiscard]] result<std::size_t> read_full(int from, std::span<std::byte> into);

using copy_sink = std::function<result<void>(std::span<const std::byte>)>;

// Passes the store's tables to `take` in chunks, without free pages, at up to `rate_max` bytes per second (0:
// no limit). `on_progress` may be empty. Returns the total size.
[[nodiscard]] result<std::uint64_t> copy_tables(const std::filesystem::path& directory,
                                                std::uint64_t rate_max, const copy_sink& take,
                                                const std::function<void(std::uint64_t)>& on_progress);

}  // namespace posthorn
