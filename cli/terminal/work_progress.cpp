#include "cli/terminal/work_progress.hpp"

#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

namespace {

constexpr auto line_every = std::chrono::seconds{10};

}  // namespace

std::string progress_text(std::uint64_t done, std::uint64_t total, const std::string& unit,
                          std::chrono::nanoseconds passed) {
  std::string out = with_thousands(done);
  if (total != 0) out += " of " + with_thousands(std::max(done, total));
  out += ' ' + unit;
  const auto seconds = std::chrono::duration<double>(passed).count();
  // The first moments say little about the others.
  if (seconds < 1 || done == 0) return out;
  const auto speed = static_cast<double>(done) / seconds;
  out += ", " + with_thousands(static_cast<std::uint64_t>(speed)) + ' ' + unit + "/s";
  if (total > done) {
    const std::chrono::duration<double> left{static_cast<double>(total - done) / speed};
    out += ", " + human_duration(std::chrono::ceil<std::chrono::seconds>(left)) + " left";
  }
  return out;
}

work_progress::work_progress(std::ostream& err, std::string unit, std::uint64_t total, bool is_quiet)
    : err_{err},
      unit_{std::move(unit)},
      total_{total},
      is_quiet_{is_quiet},
      next_line_{begin_ + line_every},
      line_{err, is_quiet ? 0 : columns_of_standard_error()} {}

void work_progress::show(std::uint64_t done) {
  if (is_quiet_) return;
  const auto now = std::chrono::steady_clock::now();
  if (line_.is_shown()) return line_.show_now_and_then(progress_text(done, total_, unit_, now - begin_));
  if (now < next_line_) return;
  next_line_ = now + line_every;
  err_ << "posthorn: " << progress_text(done, total_, unit_, now - begin_) << '\n' << std::flush;
}

}  // namespace posthorn
