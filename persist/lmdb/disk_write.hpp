// Tracks the writes and syncs that are in progress in this process, so that another thread can notice a hanging disk.
//
// Threads   any.
#pragma once

#include <chrono>
#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace posthorn {

// Exists for the duration of one write or sync. It does not change `errno`.
class disk_write {
public:
  using clock = std::chrono::steady_clock;
  // A commit of LMDB has two syncs, and a sync of 2 s is still healthy.
  static constexpr std::chrono::seconds hangs_after{10};

  struct hang {
    std::string file;
    std::chrono::milliseconds duration;
  };

  // The path or the descriptor must outlive this object.
  explicit disk_write(const char* path) noexcept : disk_write{path, -1} {}
  explicit disk_write(int file) noexcept : disk_write{nullptr, file} {}
  ~disk_write() {
    const std::lock_guard guard{mutex_};
    auto** link = &newest_;
    while (*link != this) link = &(*link)->older_;
    *link = older_;
  }
  disk_write(const disk_write&) = delete;
  disk_write& operator=(const disk_write&) = delete;

  // Returns the oldest write if it hangs. This does not touch the disk.
  [[nodiscard]] static std::optional<hang> find_hang(clock::time_point now = clock::now()) {
    const std::lock_guard guard{mutex_};
    const auto* oldest = newest_;
    while (oldest != nullptr && oldest->older_ != nullptr) oldest = oldest->older_;
    if (oldest == nullptr || now - oldest->began_at_ < hangs_after) return std::nullopt;
    return hang{oldest->file_name(), std::chrono::floor<std::chrono::milliseconds>(now - oldest->began_at_)};
  }

private:
  // GCC would warn that the address of a local object is stored, if this were inlined.
  [[gnu::noinline]] disk_write(const char* path, int file) noexcept : path_{path}, file_{file} {
    const std::lock_guard guard{mutex_};
    older_ = std::exchange(newest_, this);
  }

  [[nodiscard]] std::string file_name() const {
    if (path_ != nullptr) return path_;
    std::error_code failed;
    const auto path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(file_), failed);
    return failed ? "the data directory" : path.string();
  }

  static inline std::mutex mutex_;  // guards the list
  static inline const disk_write* newest_ = nullptr;
  mutable const disk_write* older_ = nullptr;
  const char* path_;
  int file_;
  clock::time_point began_at_ = clock::now();
};

}  // namespace posthorn
