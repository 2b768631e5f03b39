#include "base/cron_schedule.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <chrono>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

struct field {
  const char* name;
  int least, most;
  std::span<const std::string_view> names;  // of its values, from `least` on
};

constexpr std::array<std::string_view, 12> month_names{"jan", "feb", "mar", "apr", "may", "jun",
                                                       "jul", "aug", "sep", "oct", "nov", "dec"};
constexpr std::array<std::string_view, 7> day_names{"sun", "mon", "tue", "wed", "thu", "fri", "sat"};
// 7 is a Sunday, too.
const std::array<field, 6> fields{field{"minute", 0, 59, {}},
                                  field{"hour", 0, 23, {}},
                                  field{"day of the month", 1, 31, {}},
                                  field{"month", 1, 12, month_names},
                                  field{"day of the week", 0, 7, day_names},
                                  field{"second", 0, 59, {}}};

constexpr std::array<std::pair<std::string_view, std::string_view>, 7> nicknames{{{"@yearly", "0 0 1 1 *"},
                                                                                  {"@annually", "0 0 1 1 *"},
                                                                                  {"@monthly", "0 0 1 * *"},
                                                                                  {"@weekly", "0 0 * * 0"},
                                                                                  {"@daily", "0 0 * * *"},
                                                                                  {"@midnight", "0 0 * * *"},
                                                                                  {"@hourly", "0 * * * *"}}};

std::vector<std::string_view> parts_of(std::string_view text, std::string_view separators) {
  std::vector<std::string_view> out;
  while (true) {
    const auto end = text.find_first_of(separators);
    out.push_back(text.substr(0, end));
    if (end == std::string_view::npos) return out;
    text.remove_prefix(end + 1);
  }
}

std::optional<int> number_in(std::string_view text, const field& of) {
  int value = 0;
  const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (failed == std::errc{} && end == text.data() + text.size())
    return value >= of.least && value <= of.most ? std::optional{value} : std::nullopt;
  std::string lower{text};
  std::transform(lower.begin(), lower.end(), lower.begin(), [](unsigned char c) { return std::tolower(c); });
  const auto found = std::find(of.names.begin(), of.names.end(), lower);
  if (found == of.names.end()) return std::nullopt;
  return of.least + static_cast<int>(found - of.names.begin());
}

// The values that a field names, or nothing if it names none.
std::optional<std::vector<int>> values_in(std::string_view text, const field& of, bool allows_last) {
  std::vector<int> out;
  for (const auto part : parts_of(text, ",")) {
    if (allows_last && (part == "L" || part == "l")) {
      out.push_back(0);
      continue;
    }
    const auto halves = parts_of(part, "/");
    if (halves.size() > 2) return std::nullopt;
    int first = of.least, last = of.most, step = 1;
    if (halves.size() == 2) {
      const auto [end, failed] = std::from_chars(halves[1].data(), halves[1].data() + halves[1].size(), step);
      if (failed != std::errc{} || end != halves[1].data() + halves[1].size() || step < 1)
        return std::nullopt;
    }
    if (halves[0] != "*") {
      const auto ends = parts_of(halves[0], "-");
      const auto begin = number_in(ends[0], of);
      auto end = ends.size() == 2 ? number_in(ends[1], of) : begin;
      if (of.names.data() == day_names.data() && begin > 0 && end == 0) end = 7;
      if (ends.size() > 2 || !begin || !end || *end < *begin) return std::nullopt;
      first = *begin;
      if (ends.size() == 2 || halves.size() == 1) last = *end;
    }
    for (int value = first; value <= last; value += std::min(step, of.most + 1)) out.push_back(value);
  }
  return out;
}

}  // namespace

result<cron_schedule> cron_schedule::parse(std::string_view text) {
  return parse(text, /*is_extended=*/false);
}

result<cron_schedule> cron_schedule::parse_extended(std::string_view text) {
  return parse(text, /*is_extended=*/true);
}

result<cron_schedule> cron_schedule::parse(std::string_view text, bool is_extended) {
  const std::string whole{text};
  for (const auto& [name, meaning] : nicknames) {
    if (text == name) text = meaning;
  }
  auto words = parts_of(text, " \t");
  std::erase(words, std::string_view{});
  cron_schedule out;
  if (is_extended && words.size() == fields.size()) {
    // The seconds come first in the text, and last in `fields`.
    std::rotate(words.begin(), words.begin() + 1, words.end());
    out.seconds_.reset();
  } else if (words.size() != fields.size() - 1) {
    return refused(
        "'" + whole + "' is not a valid schedule: it has " + std::to_string(words.size()) +
        " fields, not 5 (minute, hour, day of the month, month, day of the week), as in \"30 3 * * 1-5\"");
  }
  for (std::size_t n = 0; n < words.size(); ++n) {
    if (words[n] == "?" && (n == 2 || n == 4)) words[n] = "*";
    const auto values = values_in(words[n], fields[n], is_extended && n == 2);
    if (!values) {
      return refused("'" + whole + "' is not a valid schedule: '" + std::string{words[n]} +
                     "' is not a valid " + fields[n].name + " (" + std::to_string(fields[n].least) + " to " +
                     std::to_string(fields[n].most) + ")");
    }
    for (const auto value : *values) {
      const auto at = static_cast<std::size_t>(value);
      switch (n) {
        case 0: out.minutes_.set(at); break;
        case 1: out.hours_.set(at); break;
        case 2: out.days_.set(at); break;
        case 3: out.months_.set(at); break;
        case 4: out.weekdays_.set(at % 7); break;
        default: out.seconds_.set(at);
      }
    }
  }
  out.any_day_ = words[2].starts_with('*');
  out.any_weekday_ = words[4].starts_with('*');
  return out;
}

std::optional<std::int64_t> cron_schedule::next(std::int64_t after) const {
  // The search begins with the minute in which `after` lies.
  for (auto minute = next_minute(after - 60'000); minute; minute = next_minute(*minute)) {
    for (std::size_t second = 0; second < seconds_.size(); ++second) {
      const auto time = *minute + 1000 * static_cast<std::int64_t>(second);
      if (time > after && seconds_.test(second)) return time;
    }
  }
  return std::nullopt;
}

std::optional<std::int64_t> cron_schedule::next_minute(std::int64_t after) const {
  using namespace std::chrono;
  constexpr int days_looked_at = 366 * 8 + 1;  // from one 29 February to the next, past a century
  const sys_time<milliseconds> from{milliseconds{after}};
  const auto first = floor<minutes>(from) + minutes{1};
  auto day = floor<days>(first);
  for (int n = 0; n < days_looked_at; ++n, day += days{1}) {
    const year_month_day date{day};
    const bool by_day = days_.test(static_cast<unsigned>(date.day())) ||
                        (days_.test(0) && date.day() == (date.year() / date.month() / last).day());
    const bool by_weekday = weekdays_.test(weekday{day}.c_encoding());
    const bool either = !any_day_ && !any_weekday_;
    if (!months_.test(static_cast<unsigned>(date.month())) ||
        !(either ? by_day || by_weekday : by_day && by_weekday)) {
      continue;
    }
    for (int minute = n == 0 ? static_cast<int>((first - day).count()) : 0; minute < 24 * 60; ++minute) {
      if (!hours_.test(static_cast<std::size_t>(minute / 60))) {
        minute += 59 - minute % 60;
        continue;
      }
      if (!minutes_.test(static_cast<std::size_t>(minute % 60))) continue;
      return duration_cast<milliseconds>((day + minutes{minute}).time_since_epoch()).count();
    }
  }
  return std::nullopt;
}

}  // namespace posthorn
