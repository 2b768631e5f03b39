// The file operations that the log needs in one folder. The simulator has its own implementation, which loses
// unsynced data.
//
// Errors    `overloaded`: the disk is full, and the same call may be made again. Every other error is final.
// Threads   one at a time; every call may wait for the disk.
#pragma once

#include "base/result.hpp"
#include "cluster/consensus/log_block.hpp"

#include <array>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::cluster {

// Whole sectors in pages of this type are written with direct I/O, bypassing the page cache, which takes less
// CPU time (ADR 10).
struct alignas(4096) log_page {
  std::array<char, 4096> octets;
};

class log_folder {
public:
  log_folder() = default;
  virtual ~log_folder() = default;
  log_folder(const log_folder&) = delete;
  log_folder& operator=(const log_folder&) = delete;

  [[nodiscard]] virtual result<std::vector<std::string>> names() = 0;
  // The content is durable when it is returned, even if its writer was killed before its sync.
  [[nodiscard]] virtual result<std::string> read(const std::string& name) = 0;
  // The file appears whole or not at all, and is durable on return.
  [[nodiscard]] virtual result<void> create(const std::string& name, std::string_view content) = 0;
  // Writes within the file, and syncs. After a crash during the call, any subset of the sectors may have been
  // written.
  [[nodiscard]] virtual result<void> overwrite(const std::string& name, std::size_t offset,
                                               std::string_view content) = 0;
  // Best effort: the file may remain, or reappear after a crash.
  virtual void remove(const std::string& name) = 0;
  // A power cut may destroy all of a sector that is being written, so no two writes share one.
  [[nodiscard]] virtual std::size_t sector_size() const noexcept { return log_sector_size; }
};

// The folder has to exist. Only their owner may read the files.
[[nodiscard]] std::unique_ptr<log_folder> folder_on_disk(std::filesystem::path path);

// On btrfs, turns copy-on-write off for the folder, and rewrites the files that still have it: such a file
// cannot be overwritten on a full disk. A file stays unchanged if there is no space to rewrite it. Does
// nothing on other file systems.
void end_copy_on_write(const std::filesystem::path& path);

}  // namespace posthorn::cluster
