// The log that all Raft groups of a node share. Its files are pre-filled with zeros and recycled
// (docs/internals/store.md).
//
// Threads   one at a time; every call waits for the disk.
#pragma once

#include "cluster/consensus/group_log.hpp"
#include "cluster/consensus/log_folder.hpp"

#include <deque>
#include <map>
#include <optional>

namespace posthorn::cluster {

struct tailed_message;

using group_states = std::map<group_id, group_state>;

class flat_log {
public:
  // The folder outlives the log.
  flat_log(log_folder& folder, std::uint64_t salt, std::size_t file_size)
      : folder_(&folder), salt_(salt), file_size_(file_size) {}
  flat_log(flat_log&&) = default;
  flat_log& operator=(flat_log&&) = default;

  // Call either `create` or `recover` first. `recover` returns `corrupted` if anything but the last write is
  // damaged. If the last write is damaged or torn, every group gets a `doubted_term`.
  [[nodiscard]] result<void> create();
  [[nodiscard]] result<group_states> recover();

  // Returns what `recover` would find of the group after the last successful write.
  [[nodiscard]] result<group_state> state_of(group_id group);

  // All writes become durable with one sync, or none does. After `overloaded`, the next call must retry the
  // same writes.
  [[nodiscard]] result<void> append(const std::vector<group_write>& writes);
  // Returns true if the disk had no space for the next file. `make_room` retries, and may empty the oldest
  // file to do so.
  [[nodiscard]] bool is_short() const noexcept { return has_tried_spare_ && spares_.empty(); }
  [[nodiscard]] result<void> make_room();
  // Writes these snapshots, which have no data, ahead of a write that failed for lack of space. The end of
  // each file is reserved for them.
  [[nodiscard]] result<void> compact_ahead(const std::map<group_id, group_snapshot_ptr>& snapshots);
  [[nodiscard]] std::size_t file_size() const noexcept { return file_size_; }

private:
  struct snapshot_name {
    std::uint64_t index = 0, term = 0, checksum = 0;
    replica_set replicas{};
    std::uint16_t lease_extension = 0;
  };
  struct record {
    group_write change{};  // lacks its snapshot
    snapshot_name snapshot{};
    bool is_carried = false;
  };
  struct file {
    std::string name;
    std::size_t size = 0;
    std::uint64_t first_write = 0;
    std::size_t needed_size = 0;  // is 0 when no entry needs the file
    // For each sector, whether it is known to contain zeros or to begin with a header. Empty if nothing is
    // known.
    std::vector<bool> is_recognizable{};
  };
  struct needed_entry {
    group_entry_ptr entry;
    file* within = nullptr;
  };
  using entries_by_index = std::map<std::uint64_t, needed_entry>;

  static tailed_message encode(const std::vector<record>& records);
  static result<std::vector<record>> decode(std::string_view content, bool& marks_end);
  result<std::vector<record>> write_snapshots(const std::vector<group_write>& writes);
  result<void> write_block(const std::vector<group_write>& writes, bool uses_reserve);
  result<void> prepare(const std::vector<group_write>& writes, bool uses_reserve);
  [[nodiscard]] std::size_t end_of_room(bool uses_reserve) const noexcept;
  result<void> add_spare(std::size_t size);
  result<void> begin_file(std::size_t size);
  void account(const record& one);
  [[nodiscard]] std::vector<record> carry_forward(std::size_t own_size, bool uses_reserve) const;
  [[nodiscard]] std::size_t in_sectors(std::size_t size) const noexcept;
  [[nodiscard]] std::size_t block_size(std::size_t content_size) const noexcept;
  std::string_view seal_block(const tailed_message& content);
  [[nodiscard]] bool is_damaged_write(std::string_view rest, bool marks_end) const noexcept;
  void find_damaged_end(const std::map<std::string, std::string>& contents, bool marks_end);
  result<group_state> state_of(const record& head, const entries_by_index& entries);
  [[nodiscard]] std::uint64_t oldest_needed() const;
  void tidy();

  log_folder* folder_;
  std::uint64_t salt_;
  std::size_t file_size_;

  // The marks and the snapshot of every group. Each file begins with them.
  std::map<group_id, record> heads_;
  std::deque<file> files_;  // writes go to the last one
  std::vector<file> spares_;
  std::map<group_id, entries_by_index> needed_;  // entries that no snapshot covers
  std::vector<log_page> pages_;
  std::size_t offset_ = 0;
  std::uint64_t write_count_ = 0;
  bool has_tried_spare_ = false;
  bool is_prepared_ahead_ = false;            // `prepared_` is a block of `compact_ahead`
  std::optional<std::string_view> prepared_;  // this block is accounted for, and not durable yet
  std::vector<std::string> old_snapshots_;    // removed once `prepared_` is durable
  std::size_t prepared_size_ =
      0;                        // of the block in `prepared_`, without a sector of zeros that may follow it
  bool repeats_heads_ = false;  // the doubts of `recover` are not durable yet
  std::vector<std::string> damaged_spares_;  // their first sector is cleared when the doubts are durable
};

}  // namespace posthorn::cluster
