#include "base/cron_schedule.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace cron_schedule_test {

using posthorn::cron_schedule;

namespace {

constexpr std::int64_t minute = 60'000, hour = 60 * minute, day = 24 * hour;
constexpr std::int64_t new_year = 1'767'225'600'000;  // 2026-01-01 00:00, a Thursday

std::int64_t first_behind(const std::string& text, std::int64_t after) {
  const auto made = cron_schedule::parse(text);
  INFO(text);
  REQUIRE(made.has_value());
  return made->next(after).value_or(-1) - new_year;
}

}  // namespace

TEST_CASE("a schedule gives the next time behind another", "[cron]") {
  CHECK(first_behind("* * * * *", new_year) == minute);
  CHECK(first_behind("* * * * *", new_year - 1) == 0);
  CHECK(first_behind("*/15 * * * *", new_year + minute) == 15 * minute);
  CHECK(first_behind("5/20 * * * *", new_year + 26 * minute) == 45 * minute);
  CHECK(first_behind("30 3 * * *", new_year) == 3 * hour + 30 * minute);
  CHECK(first_behind("30 3 * * *", new_year + 4 * hour) == day + 3 * hour + 30 * minute);
  CHECK(first_behind("0 8-10,20 * * *", new_year + 10 * hour) == 20 * hour);
  CHECK(first_behind("0 0 * * 1-5", new_year + day) == 4 * day);  // over the weekend
  CHECK(first_behind("0 0 * * Mon", new_year) == 4 * day);
  CHECK(first_behind("0 0 * * 7", new_year) == 3 * day);
  CHECK(first_behind("0 0 1 feb *", new_year) == 31 * day);
  CHECK(first_behind("0 0 29 2 *", new_year) == (365 + 365 + 31 + 28) * day);
  CHECK(first_behind("@monthly", new_year) == 31 * day);
  CHECK(first_behind("@hourly", new_year) == hour);
}

TEST_CASE("when both days are given, either counts, as in cron", "[cron]") {
  CHECK(first_behind("0 0 3 * 5", new_year) == day);
  CHECK(first_behind("0 0 3 * 5", new_year + day) == 2 * day);
}

TEST_CASE("a range of weekdays may end with Sunday", "[cron]") {
  CHECK(first_behind("0 0 * * sat-sun", new_year) == 2 * day);
  CHECK(first_behind("0 0 * * sat-sun", new_year + 2 * day) == 3 * day);
  CHECK(first_behind("0 0 * * 6-0", new_year + 3 * day) == 9 * day);
  CHECK(first_behind("0 0 * * sun-sun", new_year) == 3 * day);
  CHECK_FALSE(cron_schedule::parse("0 0 * * sat-mon").has_value());
  CHECK_FALSE(cron_schedule::parse("0 5-0 * * *").has_value());
}

TEST_CASE("a question mark leaves a day field open, and a step needs both days", "[cron]") {
  CHECK(first_behind("0 0 ? * mon", new_year) == 4 * day);
  CHECK(first_behind("0 0 10 * ?", new_year) == 9 * day);
  CHECK(first_behind("0 0 */2 * fri", new_year) == 8 * day);
  CHECK_FALSE(cron_schedule::parse("? * * * *").has_value());
}

TEST_CASE("a day that is in no calendar never comes", "[cron]") {
  const auto never = cron_schedule::parse("0 0 30 2 *");
  REQUIRE(never.has_value());
  CHECK_FALSE(never->next(new_year));
}

TEST_CASE("what is no schedule is refused, with the field that is wrong", "[cron]") {
  const auto why = [](const std::string& text) {
    const auto made = cron_schedule::parse(text);
    return made ? std::string{} : made.error().text;
  };
  CHECK(why("").find("0 fields") != std::string::npos);
  CHECK(why("* * * *").find("4 fields") != std::string::npos);
  CHECK(why("60 * * * *").find("'60' is not a valid minute (0 to 59)") != std::string::npos);
  CHECK(why("* 24 * * *").find("hour") != std::string::npos);
  CHECK(why("* * 0 * *").find("day of the month") != std::string::npos);
  CHECK(why("* * * foo *").find("'foo' is not a valid month") != std::string::npos);
  CHECK(why("* * * * 8").find("day of the week") != std::string::npos);
  for (const auto* text :
       {"5-1 * * * *", "*/0 * * * *", "1,, * * * *", "1-2-3 * * * *", "*/5/5 * * * *", "-1 * * * *"})
    CHECK_FALSE(why(text).empty());
}

}  // namespace cron_schedule_test
