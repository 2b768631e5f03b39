// The folder `partitions` of a store: creates segment files, and unlinks the dropped ones unless a backup runs.
//
// A segment that is created again, as by a replay, gets the same bytes. So its file is overwritten in place, and a
// backup that still reads it notices nothing.
//
// Threads   any.
// Errors    `overloaded`: the disk is full, or the process has no free descriptor. `corrupted`: any other failure.
#pragma once

#include "base/result.hpp"
#include "mailbox/kafka/log_write.hpp"
#include "persist/lmdb/descriptor.hpp"

#include <filesystem>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

namespace posthorn {

inline constexpr const char* partitions_folder = "partitions";

struct segment_id {
  mailbox_id partition{};
  kafka::segment_name name{};

  friend auto operator<=>(const segment_id&, const segment_id&) = default;
};

struct segment_file {
  segment_id id{};
  std::uint64_t size = 0;
};

// `directory` is a data directory.
[[nodiscard]] std::filesystem::path segment_path(const std::filesystem::path& directory,
                                                 const segment_id& id);
// Leaves out files with other names.
[[nodiscard]] result<std::vector<segment_file>> find_segment_files(const std::filesystem::path& directory,
                                                                   std::optional<mailbox_id> only = {});
// No process unlinks a segment that is dropped while the descriptor is open.
[[nodiscard]] result<descriptor> pin_segments(const std::filesystem::path& directory);
// `code` is a value of `errno`.
[[nodiscard]] error segment_failure(int code, std::string_view verb, const std::filesystem::path& path);

class segment_files {
public:
  segment_files(std::filesystem::path directory, bool syncs)
      : directory_{std::move(directory)}, syncs_{syncs} {}

  [[nodiscard]] const std::filesystem::path& directory() const noexcept { return directory_; }
  [[nodiscard]] bool syncs() const noexcept { return syncs_; }

  // Creates the file if it is missing. A file that has another name, too, is copied first.
  [[nodiscard]] result<descriptor> open_to_write(const segment_id& id);
  // Gives a file a second name, or copies it if the file system cannot. A missing file is skipped.
  [[nodiscard]] result<void> link(const segment_id& from, const segment_id& to);
  // Makes the names of these partitions' files durable.
  [[nodiscard]] result<void> sync_folders(const std::set<mailbox_id>& partitions) const;
  // Frees the bytes beyond `size`, which no table and no log may record. Size 0 drops the file.
  void cut(const segment_id& id, std::uint64_t size);

  [[nodiscard]] bool has_dropped() const;
  // Unlinks up to `count_max` dropped files. Returns true if another call would unlink more.
  bool unlink_dropped(std::size_t count_max = SIZE_MAX);

private:
  [[nodiscard]] result<void> replace_with_copy(const std::filesystem::path& from, const segment_id& to) const;

  const std::filesystem::path directory_;
  const bool syncs_;
  mutable std::mutex mutex_;  // Also keeps the creation of files apart from the removal of files and folders.
  std::set<segment_id> dropped_;
};

}  // namespace posthorn
