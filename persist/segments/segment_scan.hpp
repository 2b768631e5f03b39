// Reads segment files record by record, and checks each record.
//
// Threads   any; all of it blocks on the disk.
// Errors    `corrupted`: the file is damaged or missing. A transaction does not keep files, so this also happens if
//           the segment was dropped after the transaction began. `overloaded`: the process has no free descriptor.
#pragma once

#include "persist/lmdb/descriptor.hpp"
#include "persist/segments/segment_table.hpp"

#include <filesystem>
#include <functional>
#include <memory>

namespace posthorn {

class segment_scan {
public:
  // A record begins at `position`. Nothing beyond the size of `segment` is read.
  segment_scan(const std::filesystem::path& directory, mailbox_id partition, const segment_state& segment,
               std::uint64_t position);

  [[nodiscard]] bool is_done() const noexcept { return position_ >= end_; }
  // Returns the stored size of the next record. It is not checked yet.
  [[nodiscard]] result<std::uint64_t> next_size();
  // The record is valid until the next call.
  [[nodiscard]] result<segment_record> next();
  [[nodiscard]] std::uint64_t last_checksum() const noexcept { return last_checksum_; }
  [[nodiscard]] error damage(std::string_view what) const;

private:
  result<void> fill(std::uint64_t size);

  std::filesystem::path path_;
  kafka::segment_name name_;
  std::uint64_t position_, end_, last_checksum_ = 0;
  descriptor file_;
  std::unique_ptr<std::byte[]> buffer_;
  std::size_t capacity_ = 0;
  std::span<const std::byte> unread_;  // The part of the buffer from `position_` on.
};

// The segments of a data directory, as one transaction sees them.
class stored_segments : public segment_table {
public:
  using body_check = std::function<result<void>(std::span<const std::byte>)>;

  stored_segments(MDB_txn* txn, table_id table, const std::filesystem::path& directory) noexcept
      : segment_table{txn, table}, directory_{directory} {}

  // Returns the appends that recreate the segment from `position` on, up to the one that reaches `size_max` bytes.
  [[nodiscard]] result<std::vector<kafka::segment_append>> read_appends(mailbox_id partition,
                                                                        const segment_state& segment,
                                                                        std::uint64_t position,
                                                                        std::uint64_t size_max) const;
  // Returns the state that the segment had at this size. If no record ends there, the result has another size.
  [[nodiscard]] result<segment_state> state_at(mailbox_id partition, const segment_state& segment,
                                               std::uint64_t size) const;
  // Checks about `size_max` more bytes, with their offsets and index entries, and advances `progress`. That begins
  // empty, and has the size of `segment` at the end. `check_body` may be empty.
  [[nodiscard]] result<void> check(mailbox_id partition, const segment_state& segment,
                                   segment_state& progress, std::uint64_t size_max,
                                   const body_check& check_body = {}) const;

private:
  const std::filesystem::path& directory_;
};

}  // namespace posthorn
