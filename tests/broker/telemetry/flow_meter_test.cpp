#include "broker/telemetry/flow_meter.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cmath>
#include <string>

namespace flow_meter_test {

using namespace posthorn;

flow_edge edge_to(std::string queue) {
  return {"/", {flow_role::exchange, "orders"}, {flow_role::queue, std::move(queue)}};
}

TEST_CASE("the flow meter counts nothing until it is read", "[flow]") {
  flow_meter meter;
  CHECK_FALSE(meter.is_on());
  meter.count({{edge_to("a"), 5}}, 0);
  CHECK(meter.read(0).is_starting);
  CHECK(meter.is_on());
  const auto reading = meter.read(1000);
  CHECK_FALSE(reading.is_starting);
  CHECK(reading.rates.empty());
}

TEST_CASE("a steady rate is exact, however irregularly the flow meter is read", "[flow]") {
  flow_meter meter;
  std::int64_t now = 0;
  (void)meter.read(now);
  for (const unsigned passed : {500U, 2000U, 100U, 7000U}) {
    now += passed;
    meter.count({{edge_to("a"), passed / 100}}, now);
    const auto rates = meter.read(now).rates;
    REQUIRE(rates.size() == 1);
    CHECK(std::abs(rates[0].second - 10) < 1e-9);
  }
}

TEST_CASE("the flow meter drops an edge some time after its last message", "[flow]") {
  flow_meter meter;
  (void)meter.read(0);
  meter.count({{edge_to("a"), 1}}, 0);
  CHECK(meter.read(2000).rates.size() == 1);
  CHECK(meter.read(4000).rates.size() == 1);
  CHECK(meter.read(20'000).rates.empty());
}

TEST_CASE("the flow meter turns itself off when it is no longer read", "[flow]") {
  flow_meter meter;
  (void)meter.read(0);
  meter.count({{edge_to("a"), 1}}, flow_meter::lease);
  CHECK(meter.is_on());
  meter.count({{edge_to("a"), 1}}, flow_meter::lease + 1);
  CHECK_FALSE(meter.is_on());
  CHECK(meter.read(flow_meter::lease + 2).is_starting);
  CHECK(meter.read(flow_meter::lease + 1000).rates.empty());
}

TEST_CASE("the flow meter reports that it has too many edges", "[flow]") {
  flow_meter meter;
  (void)meter.read(0);
  for (std::size_t i = 0; i <= flow_meter::edges_max; ++i) meter.count({{edge_to(std::to_string(i)), 1}}, 0);
  const auto reading = meter.read(1000);
  CHECK(reading.is_incomplete);
  CHECK(reading.rates.size() == flow_meter::edges_max);
  meter.count({{edge_to("0"), 1}}, 1000);
  CHECK_FALSE(meter.read(2000).is_incomplete);
}

TEST_CASE("an actor is on the flow map under its kind", "[flow]") {
  CHECK(flow_end::of_mailbox("order/7/a", true) == flow_end{flow_role::actor, "order"});
  CHECK(flow_end::of_mailbox("routers/card", true) == flow_end{flow_role::actor, "card"});
  CHECK(flow_end::of_mailbox("order/7", false) == flow_end{flow_role::queue, "order/7"});
}

}  // namespace flow_meter_test
