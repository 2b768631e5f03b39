#include "posthorn/schedules.hpp"
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "posthorn/test_cluster.hpp"
#include "posthorn/workflow_kind.hpp"

#include <catch2/catch_test_macros.hpp>

namespace schedules_test {

using namespace std::chrono_literals;
using posthorn::schedule;

auto account() {
  return posthorn::durable<bank::Account>("account").on<bank::Deposit>(
      [](posthorn::turn<bank::Account>& turn, bank::Deposit::Reader paid) {
        turn.state().setBalance(turn.state().getBalance() + paid.getAmount());
      });
}

void one_cent(bank::Deposit::Builder deposit) { deposit.setAmount(1); }

posthorn::flow<bank::Account> pay(posthorn::workflow& w, bank::Deposit::Reader) {
  w.send<bank::Deposit>("account/anna", one_cent);
  co_await w.sleep(1h);
  co_return [](auto) {};
}

TEST_CASE("a schedule starts a C++ workflow, and catches up after a crash", "[schedules]") {
  posthorn::test_node node;
  node.add(account(), posthorn::workflow_kind<bank::Deposit, bank::Account>("pay", pay));
  const posthorn::schedules all{node};
  CHECK(all.get("rent").error().detail == posthorn::error_detail::not_found);
  CHECK_FALSE(
      all.set("rent", schedule{"@daily"}.start<bank::Deposit>("pay").time_field("unknown")).has_value());
  const auto daily = schedule{"0 9 * * *", "Asia/Tokyo"}
                         .start<bank::Deposit>("pay", one_cent)
                         .missed(posthorn::missed_policy::all);
  CHECK(all.set("rent", daily).value().next_times.size() == 5);
  node.crash_and_restart(73h);
  node.advance(4h);
  const auto last = all.list().value().at(0).recent.at(0);
  CHECK(last.to == "pay/rent-20300104T000000Z");
  CHECK(last.outcome == "completed");
  CHECK(all.run_now("rent", "key").value().to == all.run_now("rent", "key").value().to);
  CHECK(all.remove("rent").has_value());
  node.advance(48h);
  CHECK(node.state<bank::Account>("account/anna")->getBalance() == 4);
}

TEST_CASE("a time waits for an open run, and is a problem after a whole period", "[schedules]") {
  posthorn::test_node node;
  node.add(account(), posthorn::workflow_kind<bank::Deposit, bank::Account>("pay", pay));
  const posthorn::schedules all{node};
  REQUIRE(all.set("rent", schedule{"*/25 * * * *"}.start<bank::Deposit>("pay")).has_value());
  // The run lasts from 00:25 to 01:25. The time 00:50 waits, and its period ends at 01:00.
  node.advance(59min);
  CHECK(all.get("rent").value().problem.empty());
  node.advance(2min);
  CHECK(all.get("rent").value().problem ==
        "a time has waited for a whole period, because pay/rent-20300101T002500Z has not finished");
  CHECK(node.broker().problems().size() == 1);
  node.advance(25min);
  CHECK(all.get("rent").value().fired == 2);
  CHECK(node.broker().problems().empty());
}

TEST_CASE("a schedule does not wait for a message that was purged", "[schedules]") {
  posthorn::test_node node;
  node.add(account().on<bank::Remind>(
      [](posthorn::turn<bank::Account>& turn, bank::Remind::Reader) { turn.stash(); }));
  const posthorn::schedules all{node};
  REQUIRE(all.set("fee", schedule{"@hourly"}.send<bank::Remind>("account/anna", [](auto) {})).has_value());
  node.advance(90min);
  node.broker().context().actors->find("account/anna")->post(posthorn::purge_queue{});
  node.advance(1min);
  CHECK(all.get("fee").value().recent.at(0).outcome == "failed");
  node.advance(1h);
  CHECK(all.get("fee").value().fired == 2);
}

TEST_CASE("a schedule goes on after a clock was ahead, and repeats no time", "[schedules]") {
  posthorn::test_node node;
  node.add(account());
  const posthorn::schedules all{node};
  REQUIRE(all.set("fee", schedule{"@hourly"}.send<bank::Deposit>("account/anna", one_cent)).has_value());
  node.set_wall_clock(24h);
  node.advance(10min);
  CHECK(all.get("fee").value().fired == 1);
  node.set_wall_clock(-24h);
  SECTION("the node runs") {}
  SECTION("the node restarts") { node.crash_and_restart(1min); }
  node.advance(3h);
  CHECK(all.get("fee").value().fired == 4);
  node.advance(23h);
  CHECK(all.get("fee").value().fired == 26);
}

TEST_CASE("a schedule catches up on nothing after a clock was behind", "[schedules]") {
  posthorn::test_node node;
  node.add(account());
  const posthorn::schedules all{node};
  const auto hourly =
      schedule{"@hourly"}.send<bank::Deposit>("account/anna", one_cent).missed(posthorn::missed_policy::all);
  REQUIRE(all.set("fee", hourly).has_value());
  node.set_wall_clock(-24h);
  node.advance(10min);
  node.set_wall_clock(24h);
  node.advance(2h);
  CHECK(all.get("fee").value().fired == 2);
}

TEST_CASE("the cron reminders of an actor go on after a clock was ahead", "[schedules]") {
  constexpr int count = 600;  // several pages with one date
  posthorn::test_node node;
  node.add(account().on<bank::Remind>([](posthorn::turn<bank::Account>& turn, bank::Remind::Reader) {
    for (int i = 0; i < count; ++i) turn.schedule<bank::Deposit>(std::to_string(i), "0 * * * *", one_cent);
  }));
  (void)node.send<bank::Remind>("account/anna", [](auto) {});
  node.run();
  node.set_wall_clock(24h);
  node.advance(10min);
  node.set_wall_clock(-24h);
  node.advance(1h);
  CHECK(node.state<bank::Account>("account/anna")->getBalance() == 2 * count);
}

TEST_CASE("a schedule fires once for each time through a storm", "[schedules]") {
  posthorn::test_cluster c;
  c.add(account());
  const posthorn::schedules all{c};
  const auto each_second = schedule{"* * * * * *"}
                               .send<bank::Deposit>("account/anna", one_cent)
                               .overlap(posthorn::overlap_policy::allow)
                               .missed(posthorn::missed_policy::all);
  const auto begun = all.set("interest", each_second).value();
  c.storm(40s);
  const auto ended = all.pause("interest").value();
  c.run();
  const auto count =
      (ended.recent.at(0).time - begun.next_times.at(0)) / 1s + 1 + static_cast<std::int64_t>(begun.fired);
  CHECK(count >= 38);
  CHECK(c.state<bank::Account>("account/anna")->getBalance() == count);
}

}  // namespace schedules_test
