// The tables of a cluster member lack the newest messages of its replicas. So a backup asks the running node
// to flush them, and to keep the tables complete until the copy has begun.
//
// The two processes communicate through read locks on `data.mdb`, which need no write permission and are
// released when a process exits. The backup locks the first byte. The node locks a range after it, and
// extends that range by one byte each time it has flushed everything for a backup.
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
  // Signals that the tables contain everything that was applied when `is_asked` last returned true.
  void answer() noexcept;

private:
  descriptor file_;
  std::int64_t answers_ = 0;
};

// Returns when the tables are complete, or at once if no member is using them. They stay complete until the
// descriptor is closed. Fails with `overloaded` if the node does not respond in time.
[[nodiscard]] result<descriptor> ask_for_whole_tables(const std::filesystem::path& directory,
                                                      std::chrono::seconds wait_max = std::chrono::seconds{
                                                          30});
// Ends the request, also for a child process that has inherited it.
void release_tables(descriptor& asked) noexcept;

}  // namespace posthorn
