// The time of a node: durations that nobody changes by setting the wall clock, and dates that are due by it.
#include "actors/node_clock.hpp"

#include "bank.capnp.h"
#include "posthorn/testing.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace node_clock_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

constexpr std::int64_t noon = 1'800'000'000'000, hour = 3'600'000;

// A machine whose clocks the test sets.
struct machine {
  std::int64_t wall = noon, steady = 5 * hour;

  void pass(std::int64_t time) {
    wall += time;
    steady += time;
  }
  void reboot() { steady = 0; }
  node_clock clock() {
    return node_clock{[this] { return node_clock::reading{wall, steady}; }};
  }
};

struct diary {
  std::vector<std::int64_t> came;  // amounts

  durable<bank::Account> kind() {
    return durable<bank::Account>("diary")
        .on<bank::Deposit>(
            [this](turn<bank::Account>&, bank::Deposit::Reader m) { came.push_back(m.getAmount()); })
        .on<bank::Remind>([](turn<bank::Account>& t, bank::Remind::Reader m) {
          const auto fill = [&](bank::Deposit::Builder d) { d.setAmount(m.getAmount()); };
          const std::chrono::milliseconds after{m.getAfter()}, period{m.getPeriod()};
          const auto name = std::to_string(m.getAmount());
          if (m.getAmount() % 2 == 0) return t.remind<bank::Deposit>(name, after, fill, period);
          const std::chrono::sys_time<std::chrono::milliseconds> today{std::chrono::milliseconds{t.now()}};
          t.remind_at<bank::Deposit>(name, today + after, fill, period);
        });
  }
};

// An even amount by a duration, an odd one by a date.
void remind(test_node& node, std::int64_t amount, std::chrono::milliseconds after) {
  (void)node.send<bank::Remind>("diary/1", [&](auto m) {
    m.setAmount(amount);
    m.setAfter(static_cast<std::uint32_t>(after.count()));
  });
  node.run();
}

using amounts = std::vector<std::int64_t>;

}  // namespace

TEST_CASE("setting the wall clock changes dates, and no duration", "[node_clock]") {
  machine m;
  auto clock = m.clock();
  CHECK(clock.now() == noon);
  m.pass(hour);
  CHECK(clock.look() == 0);
  m.wall += 24 * hour;
  CHECK(clock.now() == noon + hour);
  CHECK(clock.date() == noon + 25 * hour);
  CHECK(clock.look() == 24 * hour);
  CHECK(clock.look() == 0);
  CHECK(clock.date_of(clock.now()) == clock.date());
  CHECK(clock.time_of(clock.date()) == clock.now());
  CHECK(clock.date_of(INT64_MAX) == INT64_MAX);
  m.wall -= 48 * hour;
  CHECK(clock.look() == -48 * hour);
  CHECK(clock.now() == noon + hour);
  m.wall += 400;  // as a clock that is kept right by small steps
  CHECK(clock.look() == 0);
}

TEST_CASE("over a restart, the time that the node was down counts, and no change of before", "[node_clock]") {
  machine m;
  auto first = m.clock();
  m.wall += 24 * hour;
  (void)first.look();
  REQUIRE(first.is_to_be_kept());
  const auto kept = first.to_keep();
  first.on_kept(kept);
  CHECK(!first.is_to_be_kept());
  m.pass(hour);
  m.reboot();
  auto second = m.clock();
  second.go_on(kept);
  CHECK(second.now() == noon + hour);
  CHECK(second.date() == noon + 25 * hour);
  CHECK(second.stops().end_of(noon, 1) == noon + hour + 1);
  // The battery of the clock is empty: it says 1970, until somebody tells it better.
  const auto last = second.to_keep();
  m.wall = 0;
  auto third = m.clock();
  third.go_on(last);
  CHECK(third.now() == noon + hour);
  m.pass(hour);
  m.wall = noon + 27 * hour;
  (void)third.look();
  CHECK(third.now() == noon + 2 * hour);
  CHECK(third.date_of(third.now()) == m.wall);
}

TEST_CASE("a start with a wrong date ages nothing, and retention goes on after a crash", "[node_clock]") {
  machine m;
  auto first = m.clock();
  m.pass(hour);
  REQUIRE(first.is_to_be_kept());
  const auto kept = first.to_keep();
  first.on_kept(kept);
  CHECK(!first.is_to_be_kept());
  m.wall += 720 * hour;
  auto wrong = m.clock();
  wrong.go_on(kept);
  CHECK(wrong.stops().end_of(noon, 3 * hour) == wrong.now() + 2 * hour);
  REQUIRE(wrong.is_to_be_kept());
  const auto at_start = wrong.to_keep();
  m.wall -= 720 * hour;
  auto right = m.clock();
  right.go_on(at_start);
  CHECK(right.stops().end_of(noon, 3 * hour) == right.now() + 2 * hour);
  CHECK(right.stops().end_of(right.now(), hour) == right.now() + hour);
}

TEST_CASE("a correction of the cluster time neither ages a record nor stops its retention", "[node_clock]") {
  machine m;
  auto first = m.clock();
  first.detach_cluster_time();
  m.pass(hour);
  const auto kept = first.to_keep();
  const auto error = GENERATE(720 * hour, -720 * hour);
  m.wall += std::max<std::int64_t>(error, 0);
  auto clock = m.clock();
  clock.go_on(kept);
  clock.correct_cluster_time(-error);
  CHECK(clock.shared_stops().end_of(noon, 3 * hour) == clock.cluster_time() + 2 * hour);
  CHECK(clock.shared_stops().end_of(clock.cluster_time(), hour) == clock.cluster_time() + hour);
  CHECK(clock.stops().end_of(noon, 3 * hour) >= clock.now() + 2 * hour);
}

TEST_CASE("no wall clock moves the cluster time, and no correction makes anything due sooner",
          "[node_clock]") {
  machine m;
  auto clock = m.clock();
  clock.detach_cluster_time();
  CHECK(clock.is_to_be_kept());
  m.wall += 2 * hour;
  (void)clock.look();
  CHECK(clock.cluster_time() == noon);
  clock.correct_cluster_time(3 * hour);
  CHECK(clock.cluster_time() == noon + 3 * hour);
  CHECK(clock.now() == noon);
  clock.correct_cluster_time(-hour);
  CHECK(clock.cluster_time() == noon + 2 * hour);
  CHECK(clock.cluster_ahead() == 3 * hour);
  CHECK(clock.look() == 0);
  const auto kept = clock.to_keep();
  m.pass(hour);
  m.reboot();
  auto second = m.clock();
  second.go_on(kept);
  CHECK(second.cluster_time() == noon + 3 * hour);
  CHECK(second.knows_downtime());
  m.wall = 0;
  second.go_on(kept);
  CHECK(!second.knows_downtime());
}

TEST_CASE("a member's date jumps only when that is confirmed", "[node_clock]") {
  machine m;
  auto clock = m.clock();
  clock.share_date();
  CHECK(!clock.is_date_confirmed());
  m.wall += 24 * hour;
  CHECK(clock.date() == noon);
  CHECK(clock.look() == 24 * hour);
  clock.correct_cluster_time(-hour);
  CHECK(clock.date_of(clock.now()) == noon);
  CHECK(clock.confirm_date(m.wall - m.steady) == 24 * hour);
  CHECK(clock.is_date_confirmed());
  CHECK(clock.date() == m.wall);
  CHECK(clock.time_of(m.wall) == clock.now());
}

TEST_CASE("the store keeps the clock, and notices when it is damaged", "[node_clock]") {
  const kept_clock clock{-24 * hour, noon};
  auto stored = encode_kept_clock(clock);
  CHECK(decode_kept_clock(stored).value() == clock);
  stored.back() ^= std::byte{1};
  CHECK(decode_kept_clock(stored).error().code == errc::corrupted);
}

TEST_CASE("a reminder after an hour comes after an hour, and one for a date on that date", "[node_clock]") {
  diary made;
  test_node node;
  node.add(made.kind());
  remind(node, 2, 1h);
  remind(node, 1, 1h);
  node.set_wall_clock(24h);
  node.advance(2min);
  CHECK(made.came == amounts{1});
  remind(node, 3, 30min);
  node.set_wall_clock(-1h);
  node.advance(40min);
  CHECK(made.came == amounts{1});
  node.advance(20min);
  CHECK(made.came == amounts{1, 2});
  node.advance(1h);
  CHECK(made.came == amounts{1, 2, 3});
}

TEST_CASE("a reminder comes when the machine wakes, and after a restart as late as it was to",
          "[node_clock]") {
  diary made;
  test_node node;
  node.add(made.kind());
  remind(node, 2, 1h);
  node.sleep(2h);
  CHECK(made.came == amounts{2});
  node.set_wall_clock(24h);
  node.advance(2min);
  remind(node, 4, 1h);
  remind(node, 5, 1h);
  node.crash_and_restart(30min);
  node.advance(1min);
  CHECK(made.came == amounts{2});
  node.advance(30min);
  CHECK((made.came == amounts{2, 4, 5} || made.came == amounts{2, 5, 4}));
}

TEST_CASE("a message expires after its time, whatever the wall clock says", "[node_clock]") {
  test_node node;
  mailbox_rules rules;
  rules.message_ttl = 1h;
  node.declare_queue("letters", rules);
  const auto send = [&] {
    (void)node.send<bank::Deposit>("letters", [](auto) {});
    node.run();
  };
  send();
  node.set_wall_clock(24h);
  node.advance(30min);
  CHECK(node.take("letters") != nullptr);
  send();
  node.crash_and_restart(30min);
  CHECK(node.take("letters") != nullptr);
  send();
  node.sleep(61min);
  CHECK(node.take("letters") == nullptr);
  send();
  node.crash_and_restart(61min);
  CHECK(node.take("letters") == nullptr);
}

}  // namespace node_clock_test
