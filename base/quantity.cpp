#include "base/quantity.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <span>

namespace posthorn {
namespace {

struct unit {
  std::string_view name;  // in small letters
  std::uint64_t factor;
};

constexpr std::uint64_t kilo = 1000;
constexpr std::array<unit, 24> size_units{{
    {"b", 1},
    {"byte", 1},
    {"bytes", 1},
    {"k", 1ULL << 10},
    {"ki", 1ULL << 10},
    {"kib", 1ULL << 10},
    {"kb", kilo},
    {"m", 1ULL << 20},
    {"mi", 1ULL << 20},
    {"mib", 1ULL << 20},
    {"mb", kilo* kilo},
    {"g", 1ULL << 30},
    {"gi", 1ULL << 30},
    {"gib", 1ULL << 30},
    {"gb", kilo* kilo* kilo},
    {"t", 1ULL << 40},
    {"ti", 1ULL << 40},
    {"tib", 1ULL << 40},
    {"tb", kilo* kilo* kilo* kilo},
    {"p", 1ULL << 50},
    {"pi", 1ULL << 50},
    {"pib", 1ULL << 50},
    {"pb", kilo* kilo* kilo* kilo* kilo},
    {"", 1},
}};

constexpr std::uint64_t second = 1000, minute = 60 * second, hour = 60 * minute, day = 24 * hour;
constexpr std::array<unit, 20> duration_units{{
    {"ms", 1},           {"s", second}, {"sec", second}, {"secs", second}, {"second", second},
    {"seconds", second}, {"m", minute}, {"min", minute}, {"mins", minute}, {"minute", minute},
    {"minutes", minute}, {"h", hour},   {"hr", hour},    {"hrs", hour},    {"hour", hour},
    {"hours", hour},     {"d", day},    {"day", day},    {"days", day},    {"w", 7 * day},
}};

// Takes a number with its unit off the front of `rest`: of 1.5 GiB the 1, the .5 and the GiB. What a fraction makes is
// rounded down.
std::optional<std::uint64_t> take_amount(std::string_view& rest, std::span<const unit> units) {
  std::uint64_t whole = 0, part = 0, parts = 1;
  const auto read = std::from_chars(rest.data(), rest.data() + rest.size(), whole);
  if (read.ec != std::errc{}) return std::nullopt;
  rest.remove_prefix(static_cast<std::size_t>(read.ptr - rest.data()));
  const bool has_part = rest.starts_with('.');
  if (has_part) {
    rest.remove_prefix(1);
    const auto digits = std::min(rest.find_first_not_of("0123456789"), rest.size());
    constexpr std::size_t digits_max = 9;
    if (digits == 0 || digits > digits_max) return std::nullopt;
    for (const char c : rest.substr(0, digits)) {
      part = part * 10 + static_cast<std::uint64_t>(c - '0');
      parts *= 10;
    }
    rest.remove_prefix(digits);
  }
  while (rest.starts_with(' ')) rest.remove_prefix(1);
  std::string name;
  while (!rest.empty() && ((rest[0] | 0x20) >= 'a' && (rest[0] | 0x20) <= 'z')) {
    name += static_cast<char>(rest[0] | 0x20);
    rest.remove_prefix(1);
  }
  while (rest.starts_with(' ')) rest.remove_prefix(1);
  const auto found = std::find_if(units.begin(), units.end(), [&](const unit& u) { return u.name == name; });
  if (found == units.end() || (has_part && found->factor == 1)) return std::nullopt;
  __extension__ using wide = unsigned __int128;
  const wide sum = static_cast<wide>(whole) * found->factor + static_cast<wide>(part) * found->factor / parts;
  if (sum > UINT64_MAX) return std::nullopt;
  return static_cast<std::uint64_t>(sum);
}

}  // namespace

std::optional<std::uint64_t> size_from(std::string_view text) {
  const auto size = take_amount(text, size_units);
  return text.empty() ? size : std::nullopt;
}

std::string size_text(std::uint64_t bytes) {
  static constexpr std::array<unit, 4> shown{
      {{"TiB", 1ULL << 40}, {"GiB", 1ULL << 30}, {"MiB", 1ULL << 20}, {"KiB", 1ULL << 10}}};
  for (const auto& u : shown) {
    if (bytes != 0 && bytes % u.factor == 0)
      return std::to_string(bytes / u.factor) + ' ' + std::string{u.name};
  }
  return std::to_string(bytes);
}

std::optional<std::chrono::milliseconds> duration_from(std::string_view text) {
  constexpr std::uint64_t longest = std::uint64_t{36'500} * day;
  std::uint64_t sum = 0;
  do {
    const auto amount = take_amount(text, duration_units);
    if (!amount || *amount > longest) return std::nullopt;
    sum += *amount;
  } while (!text.empty() && sum <= longest);
  if (sum > longest) return std::nullopt;
  return std::chrono::milliseconds{static_cast<std::int64_t>(sum)};
}

std::string duration_text(std::chrono::milliseconds duration) {
  const auto ms = static_cast<std::uint64_t>(duration.count());
  const auto in = [&](std::uint64_t factor, const char* name) {
    return std::to_string(ms / factor) + ' ' + name;
  };
  if (ms != 0 && ms % day == 0) return in(day, ms == day ? "day" : "days");
  if (ms != 0 && ms % hour == 0) return in(hour, "h");
  if (ms != 0 && ms % minute == 0) return in(minute, "min");
  return ms % second == 0 ? in(second, "s") : in(1, "ms");
}

}  // namespace posthorn
