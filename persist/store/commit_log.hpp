// The store's write-ahead log: a flat file, filled with zeros when it is created, in which a small commit
// costs one write and one sync. Its content reaches the tables later, in batches, or never if it is erased
// first (recent_changes.hpp). docs/internals/store.md describes the format.
//
// An entry is valid while its epoch equals the one in the store's `meta` table. The epoch changes with every
// transaction that moves the log's content into the tables. Each entry fills whole pages, and is written
// after the previous one is synced. So damage at the end of the log is a write torn by a crash, and damage
// before an intact entry means a broken disk.
//
// Ownership   the store's; one thread at a time.
// Errors      `overloaded`: there is no space for the file. After any other error, the log is no longer
//             reliable.
#pragma once

#include "base/duration_counts.hpp"
#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/mailbox_effects.hpp"
#include "persist/lmdb/transaction.hpp"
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

  // Creates the file if it is missing or has another size. Its previous content becomes invalid.
  result<void> open(const std::filesystem::path& directory, std::uint64_t size, std::uint64_t epoch,
                    bool sync);
  [[nodiscard]] bool is_open() const noexcept { return file_ >= 0; }
  // Returns true if the log has no valid entry.
  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }
  [[nodiscard]] std::uint64_t epoch() const noexcept { return epoch_; }
  // Starts writing at the beginning of the file again.
  void restart(std::uint64_t epoch) noexcept;

  // Writes an entry with the appends, erasures and turns of these mailboxes. Returns false if the
  // log is full or the disk failed; the caller then writes to the tables instead.
  // `at_point` may be empty: see store_settings.
  [[nodiscard]] bool write(std::span<const mailbox_write> mailboxes,
                           const std::function<void(std::string_view)>& at_point,
                           std::string_view topics = {});

  // The disk latency of each entry. May be read from any thread.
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
  bool is_direct_ = false;  // writes bypass the page cache
  std::uint64_t size_ = 0, end_ = 0, epoch_ = 0;
  std::uint32_t count_ = 0;
  std::string entry_;        // a buffer that is reused
  std::vector<page> pages_;  // the entry as it is written
  duration_counts sync_times_;
};

// The key of the epoch in `meta`. The value is 8 bytes, little endian.
inline constexpr std::string_view log_epoch_key = "log";
// Returns 0 if the store never had a log.
[[nodiscard]] result<std::uint64_t> read_log_epoch(MDB_txn* txn, table_id meta);

// The content of one entry. A message that a turn has sent is an append to the mailbox of its receiver.
struct logged_batches : std::vector<std::pair<mailbox_id, journal_batch>> {
  using vector::vector;

  std::vector<atomic_writes> turns;
  std::string topics;  // appends to segments, and records: an encoded `group_change`, or empty
};

// Parses a log's content, and returns the entries of `epoch` in order. Fails with `corrupted` if an entry
// between them is lost.
[[nodiscard]] result<std::vector<logged_batches>> read_log(std::span<const std::byte> content,
                                                           std::uint64_t epoch);
// Returns the content of a store's log, which is empty if there is no log.
[[nodiscard]] result<std::vector<std::byte>> log_content(const std::filesystem::path& directory);
// Returns the size of the consecutive entries at the start of `content`.
[[nodiscard]] std::size_t log_size(std::span<const std::byte> content) noexcept;

}  // namespace posthorn
