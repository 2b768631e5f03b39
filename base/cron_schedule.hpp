// Times that come again by the calendar, in the words of cron:
//
//   minute hour day-of-month month day-of-week        "30 3 * * 1-5": half past three on work days
//
// Each field is `*`, a number, a range `1-5`, a step `*/15` or `8-18/2`, or several of these with commas. Months and days may have
// their English names, 0 and 7 are both Sunday. As in cron, a time counts if either day matches when both are given.
// "@hourly", "@daily", "@weekly", "@monthly" and "@yearly" are there, too.
//
// All times are UTC, so that none is left out or comes twice when clocks change.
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
  // `refused`, with the field that is wrong.
  [[nodiscard]] static result<cron_schedule> parse(std::string_view text);

  // The first time behind `after`, in milliseconds since 1970. None: it never comes, such as 30 February.
  [[nodiscard]] std::optional<std::int64_t> next(std::int64_t after) const;

private:
  std::bitset<60> minutes_;
  std::bitset<24> hours_;
  std::bitset<32> days_;     // from 1
  std::bitset<13> months_;   // from 1
  std::bitset<7> weekdays_;  // from Sunday
  bool any_day_ = true, any_weekday_ = true;
};

}  // namespace posthorn
