#include "access/quota.hpp"
#include "tests/mailbox/printed_result.hpp"

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <catch2/catch_test_macros.hpp>

using namespace posthorn;
using namespace std::chrono_literals;

TEST_CASE("quotas are limits of a virtual host, and a negative one is none", "[access][quota]") {
  const auto* const text = R"({"quota-bytes":1000,"quota-rate":-1})";
  const auto limits = vhost_limits_of(boost::json::parse(text));
  REQUIRE(limits);
  CHECK(boost::json::serialize(to_json(*limits)) == text);
  CHECK(quota_of(*limits).size == 1000);
  CHECK_FALSE(quota_of(*limits).rate);
  CHECK(quota_number(0) == 0);
}

TEST_CASE("the disk keeps room for the unused part of a quota", "[access][quota]") {
  CHECK(room_kept_for(1000, 0) == 2000);
  CHECK(room_kept_for(1000, 400) == 1200);
  CHECK(room_kept_for(1000, 1400) == 0);
  CHECK(room_kept_for(*quota_number(INT64_MAX), 0) < UINT64_MAX / 100'000);
}

TEST_CASE("turns follow each other at the rate, and a pause saves up a tenth of a second",
          "[access][quota]") {
  const std::chrono::nanoseconds now = 1h;
  auto turns = take_turns(0ns, now, 1000, 1);
  int at_once = 0;
  for (; turns.first <= now; ++at_once) turns = take_turns(turns.next, now, 1000, 1);
  CHECK(at_once == 101);
  CHECK(turns.first == now + 1ms);
  CHECK(take_turns(turns.next, now, 1000, 500).next == now + 502ms);
  CHECK(take_turns(now, now, 1, UINT64_MAX).next == now + 1h);
}
