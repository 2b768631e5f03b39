// The file in the data directory that keeps the history of the charts across restarts. It is not part of the
// store: a failure to read or write it is logged, and has no other effect.
//
// Threads   one at a time, which waits for the disk; `add_metrics` from any.
// Limits    a save is due once a minute. A large file is due less often, so that saves average 32 KiB/s at most.
#pragma once

#include "broker/monitoring/history_format.hpp"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string_view>

namespace posthorn {

class broker;
class metrics_text;

class history_file {
public:
  static constexpr std::string_view name = "load-history";

  explicit history_file(const broker& node);

  // Returns nullopt if the file is missing or unusable.
  [[nodiscard]] std::optional<saved_history> read();
  [[nodiscard]] bool is_due() const { return std::chrono::steady_clock::now() >= due_at_; }
  // After a failure, the previous file stays.
  void write(std::string_view bytes);

  void add_metrics(metrics_text& out) const;

private:
  const broker& node_;
  std::filesystem::path path_;
  std::chrono::steady_clock::time_point due_at_{};
  bool is_failing_ = false;
  std::atomic<std::uint64_t> size_{0}, failure_count_{0};
};

}  // namespace posthorn
