// A recurring schedule in cron syntax:
//
//   minute hour day-of-month month day-of-week        "30 3 * * 1-5": 03:30 from Monday to Friday
//
// Each field is `*`, a number, a range `1-5`, a step `*/15` or `8-18/2`, or a comma-separated list of these.
// Months and days may be given by their English names; 0 and 7 are both Sunday. As in cron, if both day
// fields are given, either may match. "@hourly", "@daily", "@weekly", "@monthly" and "@yearly" are also
// accepted.
//
// All times are UTC, so that daylight saving time neither skips nor repeats an occurrence.
//
// Threads   a plain value.
#pragma once

#include "base/result.hpp"

#include <bitset>
#include <cstdint>
#include <optional>
#include <string_view>

namespace posthorn {

class cron_schedule {
public:
  // Returns `refused`, naming the invalid field, if the expression is malformed.
  [[nodiscard]] static result<cron_schedule> parse(std::string_view text);
  // Also accepts a field of seconds before the other five, and `L` for the last day of the month.
  [[nodiscard]] static result<cron_schedule> parse_extended(std::string_view text);

  // Returns the first occurrence after `after`, in milliseconds since 1970; nullopt if there is none, as for
  // 30 February.
  [[nodiscard]] std::optional<std::int64_t> next(std::int64_t after) const;
  [[nodiscard]] bool matches_every_hour() const noexcept { return hours_.all(); }

private:
  [[nodiscard]] static result<cron_schedule> parse(std::string_view text, bool is_extended);
  [[nodiscard]] std::optional<std::int64_t> next_minute(std::int64_t after) const;

  std::bitset<60> minutes_;
  std::bitset<24> hours_;
  std::bitset<32> days_;     // from 1; 0 stands for the last day
  std::bitset<13> months_;   // from 1
  std::bitset<7> weekdays_;  // from Sunday
  bool any_day_ = true, any_weekday_ = true;
  std::bitset<60> seconds_{1};
};

}  // namespace posthorn
