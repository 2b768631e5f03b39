// How far long work is: on a terminal one line that is rewritten, with speed and time left; elsewhere a line now and then, so that a
// log tells that something goes on.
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
  // `total`: how much there is to do; 0: nobody knows. `is_quiet`: nothing is said.
  work_progress(std::ostream& err, std::string unit, std::uint64_t total, bool is_quiet);

  // So much is done by now.
  void show(std::uint64_t done);
  // The line on the terminal goes.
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

// Returns the text that `show` prints after so much time.
[[nodiscard]] std::string progress_text(std::uint64_t done, std::uint64_t total, const std::string& unit,
                                        std::chrono::nanoseconds passed);

}  // namespace posthorn
