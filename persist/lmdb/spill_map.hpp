// An ordered map of strings that moves its content to a temporary file when it grows. The file has no name, is never synced,
// and ends with the process.
//
// Changes collect in memory. The owner takes them with `begin_flush`, writes them on any thread with `write_flush`, and then
// calls `end_flush`. If the disk is full, they stay in memory.
//
// Threads   the owner serializes all calls, except that `write_flush` may run beside those that do not flush.
// Errors    a read that fails throws `std::runtime_error`.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class spill_map {
public:
  // Without a directory, everything stays in memory.
  explicit spill_map(std::filesystem::path directory = {}, std::size_t buffered_max = 8192);
  ~spill_map();
  spill_map(const spill_map&) = delete;
  spill_map& operator=(const spill_map&) = delete;

  // The key must be absent, and have 1 to 500 bytes.
  void insert(std::string key, std::string value);
  // The key must be present.
  void erase(std::string key);
  // Returns false, and does nothing, during a flush.
  bool clear();
  [[nodiscard]] std::optional<std::string> find(std::string_view key) const;
  // Visits the keys from `from` on that begin with `prefix`, in order, until `visit` returns false. It must not change the map.
  using visitor = std::function<bool(std::string_view key, std::string_view value)>;
  void each(std::string_view prefix, std::string_view from, const visitor& visit) const;

  [[nodiscard]] std::size_t buffered_count() const noexcept { return changes_.size() + flushed_.size(); }
  [[nodiscard]] bool wants_flush() const noexcept;
  void begin_flush();
  [[nodiscard]] result<void> write_flush();
  void end_flush(bool is_written);

private:
  struct change {
    std::optional<std::string> value;  // nullopt erases the key
    bool replaces = false;             // an older layer has the key
  };
  using layer = std::map<std::string, change, std::less<>>;
  struct file;

  const std::filesystem::path directory_;
  const std::size_t buffered_max_;
  layer changes_, flushed_;  // The second is older, and is being written.
  bool is_flushing_ = false;
  std::unique_ptr<file> file_, new_file_;  // Only `write_flush` uses the second, until `end_flush`.
};

}  // namespace posthorn
