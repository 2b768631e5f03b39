// Writes records into segment files without copying their bodies, and syncs each file once.
//
// Threads   an object belongs to one thread. It has up to 32 open files.
// Errors    those of segment_files.hpp. After one, nothing that was added is known to be written.
#pragma once

#include "persist/segments/segment_files.hpp"
#include "persist/segments/segment_record.hpp"

#include <map>

namespace posthorn {

class segment_output {
public:
  enum class durability : bool { cached, synced };

  segment_output(segment_files& files, durability wanted) noexcept
      : files_{files}, syncs_{wanted == durability::synced && files.syncs()} {}

  // Returns the record's checksum. The body must stay valid until the next `flush`.
  [[nodiscard]] result<std::uint64_t> add(mailbox_id partition, const segment_record& next);
  // Passes all records to the operating system.
  [[nodiscard]] result<void> flush();
  // Flushes, syncs and closes the files, and syncs the names of new ones.
  [[nodiscard]] result<void> finish();

private:
  result<void> close_files();

  segment_files& files_;
  bool syncs_;
  std::map<segment_id, descriptor> open_;
  std::set<mailbox_id> with_new_files_;
  // Consecutive records of one file, for one system call.
  std::vector<std::pair<segment_header, std::span<const std::byte>>> run_;
  segment_id run_of_;
  std::uint64_t run_begin_ = 0, run_end_ = 0;
};

}  // namespace posthorn
