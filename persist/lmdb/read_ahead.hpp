// Brings the file of a store into memory while it is read from its beginning to its end, as at the start of a node.
//
// Afterwards the store reads single pages, wherever they are, and the kernel is told not to read what lies beside them. At
// the start all of them are wanted, and a disk gives them many times faster in the order in which they lie than one by one.
//
// Threads   has one of its own as long as it lives. What it cannot read is left to whoever needs it.
#pragma once

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <thread>

namespace posthorn {

class read_ahead {
public:
  // Reads no more than `size_max` bytes: what goes beyond memory would only drive out what was read before. `directory` is
  // that of a store which this process has open.
  read_ahead(const std::filesystem::path& directory, std::uint64_t size_max);
  ~read_ahead();
  read_ahead(const read_ahead&) = delete;
  read_ahead& operator=(const read_ahead&) = delete;

private:
  void run(std::uint64_t size) const;

  const std::filesystem::path file_;
  int descriptor_ = -1;
  std::atomic<bool> is_over_ = false;
  std::thread thread_;
};

}  // namespace posthorn
