#include "cli/terminal/human_time.hpp"

#include "base/quantity.hpp"

#include <array>
#include <ctime>

namespace posthorn {
namespace {

// One digit behind the point below ten, none above.
std::string scaled(std::int64_t value, std::int64_t unit, const char* name) {
  const auto tenths = value / (unit / 10);
  std::string out = std::to_string(tenths / 10);
  if (tenths < 100 && tenths % 10 != 0) out += '.' + std::to_string(tenths % 10);
  return out + ' ' + name;
}

}  // namespace

std::string human_duration(std::chrono::nanoseconds duration) {
  const std::int64_t ns = duration.count();
  if (ns <= 0) return "0 s";
  if (ns < 1000) return std::to_string(ns) + " ns";
  if (ns < 1'000'000) return scaled(ns, 1000, "µs");
  if (ns < 1'000'000'000) return scaled(ns, 1'000'000, "ms");
  const std::int64_t seconds = ns / 1'000'000'000;
  if (seconds < 60) return scaled(ns, 1'000'000'000, "s");
  if (seconds < 3600) return std::to_string(seconds / 60) + " min " + std::to_string(seconds % 60) + " s";
  const auto hours = seconds / 3600;
  if (hours < 48) return std::to_string(hours) + " h " + std::to_string(seconds % 3600 / 60) + " min";
  return std::to_string(hours / 24) + " d " + std::to_string(hours % 24) + " h";
}

std::string human_time(std::int64_t milliseconds_since_1970) {
  const auto seconds = static_cast<std::time_t>(milliseconds_since_1970 / 1000);
  std::tm broken_down{};
  if (::localtime_r(&seconds, &broken_down) == nullptr) return "?";
  std::array<char, 32> out{};
  return {out.data(), std::strftime(out.data(), out.size(), "%Y-%m-%d %H:%M:%S", &broken_down)};
}

std::optional<std::int64_t> past_time_from(const std::string& text) {
  if (const auto ago = duration_from(text)) {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    return (std::chrono::duration_cast<std::chrono::milliseconds>(now) - *ago).count();
  }
  std::tm parts{};
  parts.tm_isdst = -1;
  const char* const rest = ::strptime(text.c_str(), "%Y-%m-%d %H:%M:%S", &parts);
  if (rest == nullptr || *rest != '\0') return std::nullopt;
  return std::int64_t{std::mktime(&parts)} * 1000;
}

}  // namespace posthorn
