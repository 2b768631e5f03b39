// The tables of a cluster's member lack the youngest messages of its replicas. So a backup asks the running node to write them,
// and to keep the tables whole until the copy has begun.
//
// The two speak by read locks on `data.mdb`, which need no right to write and end with their processes. A backup locks the first
// octet. The node locks a range behind it, and makes that one octet longer each time that it has written all for a backup.
//
// Threads   an object belongs to one thread.
#pragma once

#include "base/result.hpp"
#include "persist/store/store_copy.hpp"

#include <chrono>
#include <cstdint>
#include <filesystem>

namespace posthorn {

// The node's side.
class backup_gate {
public:
  // Does nothing once it has succeeded.
  void open(const std::filesystem::path& directory);
  [[nodiscard]] bool is_asked() const noexcept;
  // The tables have all that was carried out when `is_asked` was last true.
  void answer() noexcept;

private:
  descriptor file_;
  std::int64_t answers_ = 0;
};

// Returns when the tables are whole, which they stay until the descriptor is closed; at once if no member runs on them.
// `overloaded`: the node has not answered in time.
[[nodiscard]] result<descriptor> ask_for_whole_tables(const std::filesystem::path& directory,
                                                      std::chrono::seconds wait_max = std::chrono::seconds{
                                                          30});
// Ends the request, also for a child process that has inherited it.
void release_tables(descriptor& asked) noexcept;

}  // namespace posthorn
