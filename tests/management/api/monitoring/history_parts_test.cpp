#include "management/api/monitoring/history_parts.hpp"

#include "management/api/core/health_steps.hpp"

#include <boost/json/parse.hpp>
#include <catch2/catch_test_macros.hpp>

#include <cstdint>

namespace history_parts_test {

using namespace posthorn;
using namespace posthorn::http;

constexpr std::int64_t start = 9'000'000;

// One tick, with `count` latencies in one bucket.
load_recording recording_of(load_sample sample, std::size_t bucket, std::uint64_t count) {
  load_recording out{{start, 0}, start, start};
  sample.latency.at(bucket) = count;
  out.series.add(start, sample);
  return out;
}

double last_of(const boost::json::object& series, const char* metric) {
  return series.at(metric).as_array().back().to_number<double>();
}

TEST_CASE("parts are merged by their latency buckets, and a queue's depth is not added up", "[history]") {
  for (const auto range : {load_range::quarter_hour, load_range::hour, load_range::day}) {
    const history_window window{range, start};
    for (const bool is_kind : {false, true}) {
      merged_history merged{window, is_kind};
      merged.add(history_part(recording_of({100, 0, 30}, 5, 95), window, ""));  // 0.63 to 1 ms
      merged.add(history_part(recording_of({25, 0, 20}, 20, 5), window, ""));   // 0.63 to 1 s
      const auto series = merged.as_json("");
      CHECK(last_of(series, "in") == 12.5);
      CHECK(last_of(series, "depth") == (is_kind ? 50 : 30));
      CHECK(last_of(series, "p50_us") < 1000);
      CHECK(last_of(series, "p99_us") == 926'000);
      CHECK(series.at("in").as_array().front().is_null());
    }
  }
}

TEST_CASE("downtime is a gap, and does not lower the rate of a longer interval", "[history]") {
  auto recorded = recording_of({100}, 0, 0);
  recorded.last_tick = start + 5;
  recorded.gaps = {{start + 1, start + 4}};
  const auto part = history_part(recorded, {load_range::quarter_hour, start + 5}, "in");
  const auto& rates = part.at("in").as_array();
  CHECK((boost::json::array(rates.end() - 6, rates.end()) ==
         boost::json::array{10, nullptr, nullptr, nullptr, nullptr, 0}));
  CHECK(last_of(history_part(recorded, {load_range::hour, start + 5}, "in"), "in") == 5);
}

TEST_CASE("a step of the overview's history is the sum of the nodes' means", "[history]") {
  const auto sums = health_in_steps(
      {boost::json::parse(
           R"({"at": [10, 20, 130, 190], "syncs_per_s": [0, 2, 1, 1], "sync_us": [0, 8, 5, 5]})"),
       boost::json::parse(R"({"at": [15, 140], "syncs_per_s": [3, 0], "sync_us": [4, 0]})")},
      60);
  CHECK((sums == boost::json::parse(R"({"at": [20, 140], "syncs_per_s": [4.0, 1.0], "sync_us": [5.0, 5.0]})")
                     .as_object()));
}

TEST_CASE("a part from another interval is aligned, and a malformed one is ignored", "[history]") {
  merged_history merged{{load_range::quarter_hour, start}, false};
  merged.add(history_part(recording_of({100}, 0, 0), {load_range::quarter_hour, start + 1}, "in"));
  merged.add(boost::json::parse(R"({"first_tick": 8999911, "in": 3, "latency": [1, ["x"]]})").as_object());
  merged.add(boost::json::parse(R"({"first_tick": -1e30, "in": [1]})").as_object());
  const auto series = merged.as_json("in");
  CHECK(last_of(series, "in") == 10);
  CHECK(!series.contains("depth"));
}

}  // namespace history_parts_test
