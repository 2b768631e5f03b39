// A cron expression in a time zone of the system's database.
//
// When the clocks change, a time that is skipped occurs at the end of the gap, and a time that is repeated occurs only in the first
// pass. An expression that matches every hour follows real time instead: it makes up for nothing, and occurs in both passes.
//
// Time      milliseconds since 1970.
// Threads   a plain value. The first use of a zone reads its file, and the process then keeps it.
#pragma once

#include "base/cron_schedule.hpp"

#include <string>

namespace cctz {
class time_zone;
}

namespace posthorn::scheduling {

class zoned_cron {
public:
  [[nodiscard]] static result<zoned_cron> parse(std::string_view expression, const std::string& zone);

  // Returns the first occurrence after `after`, or nullopt if there is none.
  [[nodiscard]] std::optional<std::int64_t> next(std::int64_t after) const;
  // Returns a text such as "2030-03-31T09:00:00+02:00".
  [[nodiscard]] std::string local_text(std::int64_t time) const;

private:
  zoned_cron(const cron_schedule& times, const cctz::time_zone& zone) : times_{times}, zone_{&zone} {}
  [[nodiscard]] std::optional<std::int64_t> first_from(std::int64_t second) const;

  cron_schedule times_;
  const cctz::time_zone* zone_;
};

// Returns a text such as "20300331T070000Z" or "20300331T070000.125Z".
[[nodiscard]] std::string compact_utc_text(std::int64_t time, bool with_milliseconds);

}  // namespace posthorn::scheduling
