// The log in front of the store's tables: a flat file, filled with zeros when it is made, in which a small commit is one write
// and one sync. What is in it comes into the tables later, with others, or never (recent_changes.hpp). docs/store.md has the
// format.
//
// An entry counts as long as the store has its epoch: a number that the store's `meta` has, and that changes with every
// transaction that takes over what the log had. Each entry fills whole pages, and is written after the sync of the one before. So
// damage at its end is what a crash leaves of the last write; damage in front of a sound entry is a broken disk.
//
// Ownership   the store's; one thread at a time.
// Errors      `overloaded`: there is no room for the file. Any other: it cannot be relied on any more.
#pragma once

#include "base/duration_counts.hpp"
#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/mailbox_effects.hpp"
#include "persist/tables/commit_request.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

class commit_log {
public:
  static constexpr const char* file_name = "recent.log";
  // Entries are read at multiples of `sector`. They are written in units of `write_unit`, the largest common physical
  // sector, so that a write that a power cut interrupts cannot destroy an earlier entry.
  static constexpr std::size_t sector = 512, write_unit = 4096;

  commit_log() = default;
  ~commit_log();
  commit_log(const commit_log&) = delete;
  commit_log& operator=(const commit_log&) = delete;

  // Makes the file if it is missing, or has another size. Whatever is in it does not count any more.
  result<void> open(const std::filesystem::path& directory, std::uint64_t size, std::uint64_t epoch,
                    bool sync);
  [[nodiscard]] bool is_open() const noexcept { return file_ >= 0; }
  // Nothing is in it that counts.
  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }
  // Begins again from its start.
  void restart(std::uint64_t epoch) noexcept;

  // An entry with the appends and erasures of these mailboxes. False: it has no room, or the disk failed, and whoever
  // writes the tables takes over. `at_point` may be empty: see store_settings.
  [[nodiscard]] bool write(std::span<const mailbox_write> mailboxes,
                           const std::function<void(std::string_view)>& at_point);

  // How long the disk took for each entry. Any thread.
  [[nodiscard]] const duration_counts& sync_times() const noexcept { return sync_times_; }

private:
  struct alignas(4096) page {
    std::array<char, 4096> octets;
  };

  void close() noexcept;
  [[nodiscard]] bool write_entry(std::size_t size);
  bool give_up() noexcept;

  int file_ = -1;
  bool syncs_ = true;
  bool is_direct_ = false;  // writes go past the page cache
  std::uint64_t size_ = 0, end_ = 0, epoch_ = 0;
  std::uint32_t count_ = 0;
  std::string entry_;        // keeps its memory
  std::vector<page> pages_;  // the entry as it is written
  duration_counts sync_times_;
};

// The epoch has this key in `meta`. It is 8 octets there, little endian.
inline constexpr std::string_view log_epoch_key = "log";

using logged_batches = std::vector<std::pair<mailbox_id, journal_batch>>;

// The entries of that epoch, in order, out of the content of a log. `corrupted`: there was an entry between them.
[[nodiscard]] result<std::vector<logged_batches>> read_log(std::span<const std::byte> content,
                                                           std::uint64_t epoch);
// The content of a store's log. Nothing, if there is none.
[[nodiscard]] result<std::vector<std::byte>> log_content(const std::filesystem::path& directory);
// How much of it are entries that stand in a row from the start.
[[nodiscard]] std::size_t log_size(std::span<const std::byte> content) noexcept;

}  // namespace posthorn
