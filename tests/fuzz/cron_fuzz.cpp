// Cron expressions, which clients give to schedules and reminders.
//
// Beyond not crashing, this must hold:
//   1. The extended syntax keeps the meaning of every plain expression.
//   2. The next time is a later whole second, and asking just before it gives the same time.
#include "base/cron_schedule.hpp"

#include <cstddef>
#include <cstdint>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using posthorn::cron_schedule, posthorn::expects;
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  const auto after = 1'893'456'000'000 + static_cast<std::int64_t>(size) * 987'654'321;
  const auto plain = cron_schedule::parse(text), extended = cron_schedule::parse_extended(text);
  const auto next = extended ? extended->next(after) : std::nullopt;
  if (plain) expects(extended && plain->next(after) == next, "a plain expression keeps its meaning");
  if (next)
    expects(*next > after && *next % 1000 == 0 && extended->next(*next - 1) == next,
            "the next time is stable");
  return 0;
}
