#include "base/quantity.hpp"

#include <catch2/catch_test_macros.hpp>

namespace quantity_test {

using namespace posthorn;
using namespace std::chrono_literals;

TEST_CASE("a unit of one letter or with an i is a power of 1024, one with B of 1000", "[quantity]") {
  CHECK(size_from("5g") == 5ULL << 30);
  CHECK(size_from("512M") == 512ULL << 20);
  CHECK(size_from("1.5 GiB") == 1536ULL << 20);
  CHECK(size_from("1.5 GB") == 1'500'000'000ULL);
  CHECK(size_from("64 mib") == 64ULL << 20);
  CHECK(size_from("100kB") == 100'000ULL);
  CHECK(size_from("7") == 7ULL);
  CHECK(size_from("16 TiB") == 16ULL << 40);
}

TEST_CASE("what is no size is none", "[quantity]") {
  for (const auto* text :
       {"", "MiB", "1.5", "1,5 GiB", "-1", "5 x", "1 GiB 2", "0x10", "99999999999 TiB", "1. GiB"}) {
    CAPTURE(text);
    CHECK_FALSE(size_from(text).has_value());
  }
}

TEST_CASE("durations have units, and may have several", "[quantity]") {
  CHECK(duration_from("500 ms") == 500ms);
  CHECK(duration_from("2 h") == 2h);
  CHECK(duration_from("1h30m") == 90min);
  CHECK(duration_from("1 h 30 min") == 90min);
  CHECK(duration_from("7 days") == 168h);
  CHECK(duration_from("1.5 h") == 90min);
  CHECK(duration_from("90 Seconds") == 90s);
  for (const auto* text : {"", "10", "h", "5 x", "1h30", "99999999999999999 d"}) {
    CAPTURE(text);
    CHECK_FALSE(duration_from(text).has_value());
  }
}

TEST_CASE("what is written back is read as the same", "[quantity]") {
  for (const auto time : {0ms, 1ms, 1500ms, 90'000ms, 3'600'000ms, 86'400'000ms, 604'800'000ms}) {
    CAPTURE(duration_text(time));
    CHECK(duration_from(duration_text(time)) == time);
  }
  CHECK(duration_text(24h) == "1 day");
  CHECK(duration_text(90min) == "90 min");
  for (const auto size : {0ULL, 1ULL, 1024ULL, 16ULL << 20, 1'000'001ULL})
    CHECK(size_from(size_text(size)) == size);
}

}  // namespace quantity_test
