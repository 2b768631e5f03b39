// The copy of a store as one stream, for a file or a pipe, and how it becomes a store again.
//
//   "posthorn backup 1 (0.9.0, 2026-12-23T20:41:05Z)\n"   its format, and a note for people
//   'l' u32 octets     what the store's log has, in one piece
//   't' u32 octets     its tables, piece by piece
//   'e' 8, checksum    XXH3 of all before this piece
//
// Numbers are little endian. A stream that was cut off has no last piece, and is refused.
//
// Threads   any; a call stays on its own.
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
  std::string name;            // of that, for errors
  std::string note;            // one line of plain characters
  std::uint64_t rate_max = 0;  // bytes per second; 0: as fast as it goes
};

// Errors as of `back_up`. What was written until then is up to the caller. The size of the stream.
[[nodiscard]] result<std::uint64_t> write_archive(const archive_request& request,
                                                  const std::function<void(std::uint64_t)>& on_progress = {});

struct restored {
  std::uint64_t size = 0;  // of the stream
  std::string note;
};

// Makes a data directory of the stream that `from` brings; `name` is for errors. `refused`: it is none, or there is a store in `to`
// already; `corrupted`: it is cut off or damaged, and nothing is in `to`; `overloaded`: no room.
[[nodiscard]] result<restored> restore_archive(int from, const std::string& name,
                                               const std::filesystem::path& to,
                                               const std::function<void(std::uint64_t)>& on_progress = {});

}  // namespace posthorn
