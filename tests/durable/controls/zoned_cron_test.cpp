#include "durable/controls/schedules/zoned_cron.hpp"

#include <catch2/catch_test_macros.hpp>

#include <chrono>

namespace zoned_cron_test {

using namespace std::chrono_literals;
using posthorn::scheduling::zoned_cron;

// Returns the next local times after midnight UTC, as "MM-DDTHH:MM+HH:MM".
std::string times_of(const char* cron, const char* zone, std::chrono::sys_days day, int count) {
  const auto times = zoned_cron::parse(cron, zone).value();
  std::string out;
  for (auto at = std::chrono::milliseconds{day.time_since_epoch()}.count(); count-- != 0;) {
    at = times.next(at).value();
    out += (out.empty() ? "" : " ") + times.local_text(at).erase(16, 3).substr(5);
  }
  return out;
}

TEST_CASE("a fixed time occurs once on the days when the clocks change", "[schedules]") {
  CHECK(times_of("0,30 2 * * *", "Europe/Berlin", 2024y / 3 / 31, 2) ==
        "03-31T03:00+02:00 04-01T02:00+02:00");
  CHECK(times_of("30 2 * * *", "Europe/Berlin", 2024y / 10 / 27, 2) == "10-27T02:30+02:00 10-28T02:30+01:00");
  CHECK(times_of("15 2 * * *", "Australia/Lord_Howe", 2024y / 10 / 5, 2) ==
        "10-06T02:30+11:00 10-07T02:15+11:00");
  CHECK(times_of("@daily", "America/Santiago", 2024y / 9 / 8, 2) == "09-08T01:00-03:00 09-09T00:00-03:00");
}

TEST_CASE("an expression for all hours follows real time", "[schedules]") {
  CHECK(times_of("30 * * * *", "Europe/Berlin", 2024y / 3 / 31, 2) == "03-31T01:30+01:00 03-31T03:30+02:00");
  CHECK(times_of("*/30 * * * *", "Europe/Berlin", 2024y / 10 / 27, 4) ==
        "10-27T02:30+02:00 10-27T02:00+01:00 10-27T02:30+01:00 10-27T03:00+01:00");
}

TEST_CASE("only the extended syntax has seconds and the last day of a month", "[schedules]") {
  CHECK(times_of("0 9 L 2 *", "UTC", 2023y / 1 / 1, 2) == "02-28T09:00+00:00 02-29T09:00+00:00");
  CHECK(zoned_cron::parse("10,50 1 * * * *", "UTC")->next(70'000) == 110'000);
  CHECK(zoned_cron::parse("5/2147483647 * * * *", "UTC")->next(0) == 300'000);
  CHECK_FALSE(zoned_cron::parse("L * * * *", "UTC").has_value());
  CHECK_FALSE(posthorn::cron_schedule::parse("0 9 L * *").has_value());
  CHECK_FALSE(posthorn::cron_schedule::parse("* * * * * *").has_value());
}

TEST_CASE("a time zone is a name of the database", "[schedules]") {
  for (const auto* name :
       {"", "Europe", "Europe/Nowhere", "localtime", "Europe/../UTC", "Europe//Berlin", "+02:00"})
    CHECK_FALSE(zoned_cron::parse("@daily", name).has_value());
}

}  // namespace zoned_cron_test
