// Writes a backup of a store as one stream, to a file or a pipe, and restores a store from it.
//
//   "posthorn backup 1 (0.9.0, 2026-12-23T20:41:05Z)\n"   the format, and a free-text note
//   'l' u32 bytes      the store's log, in one piece
//   't' u32 bytes      its tables, piece by piece
//   's' u32 bytes      its segment files, chunk by chunk (segment_backup.hpp)
//   'e' 8, checksum    XXH3 of everything before this piece
//
// Numbers are little endian. A truncated stream lacks the last piece, and is rejected.
//
// Threads   any; a call stays on the calling thread.
#pragma once

#include "base/result.hpp"
#include "persist/tools/backup.hpp"

#include <cstdint>
#include <filesystem>
#include <functional>
#include <string>

namespace posthorn {

struct archive_request {
  std::filesystem::path from;  // a data directory
  int to = -1;                 // an open file or pipe
  std::string name;            // the name of `to`, for error messages
  std::string note;            // one line of plain characters
  std::uint64_t rate_max = 0;  // bytes per second; 0 for no limit
};

// Returns the size of the stream. Fails like `back_up`; the caller then has to clean up the partial output.
[[nodiscard]] result<std::uint64_t> write_archive(const archive_request& request,
                                                  const std::function<void(std::uint64_t)>& on_progress = {});

struct restored {
  std::uint64_t size = 0;  // of the stream
  std::string note;
};

// Restores a data directory from the stream in `from`; `name` is for error messages. Fails with `refused` if
// the stream is not a backup or `to` already contains a store, with `corrupted` if it is truncated or damaged
// (nothing is left in `to`), and with `overloaded` if the disk is full.
[[nodiscard]] result<restored> restore_archive(int from, const std::string& name,
                                               const std::filesystem::path& to,
                                               const std::function<void(std::uint64_t)>& on_progress = {});

}  // namespace posthorn
