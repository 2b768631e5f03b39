// Copies the segment files of a store in chunks. A chunk has the mailbox id, base offset, generation and position
// (8 bytes each, big-endian), and then bytes of that file.
//
// A backup pins the segments, copies the tables, and then copies every file as far as it reaches. That includes all
// that the copied tables record; the first start on the copy removes the rest.
//
// Threads   any; a call stays on the calling thread.
// Errors    those of backup.hpp.
#pragma once

#include "persist/segments/segment_files.hpp"
#include "persist/store/store_copy.hpp"

namespace posthorn {

// Works like `copy_tables`. The progress and the result count on from `size_before`.
[[nodiscard]] result<std::uint64_t> copy_segments(const std::filesystem::path& directory,
                                                  std::uint64_t rate_max, const copy_sink& take,
                                                  const std::function<void(std::uint64_t)>& on_progress,
                                                  std::uint64_t size_before);

// Removes the segment files of a directory that has no store, and the folders that this empties.
void remove_segments(const std::filesystem::path& directory);

// Writes chunks into a data directory.
class segment_restorer {
public:
  explicit segment_restorer(const std::filesystem::path& directory) : files_{directory, true} {}

  // `corrupted`: the chunk neither begins a file nor continues the last one.
  result<void> add(std::span<const std::byte> chunk);
  result<void> finish() const { return files_.sync_folders(partitions_); }

private:
  segment_files files_;
  std::set<mailbox_id> partitions_;
  segment_file current_;
  descriptor file_;
};

}  // namespace posthorn
