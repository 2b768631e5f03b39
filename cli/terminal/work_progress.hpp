// Shows the progress of a long operation. On a terminal it rewrites one line, with the speed and the time
// left. Otherwise it prints a line periodically, so that a log shows that work continues.
//
//   312 of 1,204 MiB, 64 MiB/s, 14 s left
//
// Threads   belongs to one thread.
#pragma once

#include "cli/terminal/progress_line.hpp"

#include <chrono>
#include <cstdint>
#include <ostream>
#include <string>

namespace posthorn {

class work_progress {
public:
  // `total` is the amount of work, or 0 if that is unknown. With `is_quiet`, nothing is printed.
  work_progress(std::ostream& err, std::string unit, std::uint64_t total, bool is_quiet);

  // Reports the amount of work done so far.
  void show(std::uint64_t done);
  // Erases the line from the terminal.
  void clear() { line_.clear(); }

private:
  std::ostream& err_;
  const std::string unit_;
  const std::uint64_t total_;
  const bool is_quiet_;
  const std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point next_line_;
  progress_line line_;
};

// Returns the text that `show` prints when the time `passed` has elapsed.
[[nodiscard]] std::string progress_text(std::uint64_t done, std::uint64_t total, const std::string& unit,
                                        std::chrono::nanoseconds passed);

}  // namespace posthorn
