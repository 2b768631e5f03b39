#include "broker/queues/clients/publish_budget.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace publish_budget_test {

using posthorn::publish_budget;

namespace {

constexpr std::int64_t chunk = publish_budget::chunk;

// Those who went on, in their order.
struct line {
  publish_budget budget;
  std::string went_on;

  explicit line(std::int64_t chunks) { budget.limit(static_cast<std::uint64_t>(chunks * chunk)); }
  bool wait(char who) {
    return budget.wait([this, who] {
      went_on += who;
      return true;
    });
  }
};

}  // namespace

TEST_CASE("nobody waits for publishes as long as there is room", "[publish_budget]") {
  line l{2};
  l.budget.count(chunk);
  CHECK_FALSE(l.budget.is_contended());
  CHECK_FALSE(l.wait('a'));
  CHECK(l.budget.waiting() == 0);
}

TEST_CASE("who waits for room goes on in the order in which he came, each for a chunk", "[publish_budget]") {
  line l{2};
  l.budget.count(2 * chunk);
  REQUIRE(l.wait('a'));
  REQUIRE(l.wait('b'));
  REQUIRE(l.wait('c'));
  CHECK(l.went_on.empty());
  l.budget.count(-chunk);
  CHECK(l.went_on == "a");
  // Whoever comes now stands behind the others, though there would be room.
  CHECK(l.budget.is_contended());
  REQUIRE(l.wait('d'));
  l.budget.done();  // it took nothing
  CHECK(l.went_on == "ab");
  l.budget.count(-chunk);
  l.budget.done();
  CHECK(l.went_on == "abcd");
  l.budget.done();
  l.budget.done();
  CHECK_FALSE(l.budget.is_contended());
  CHECK(l.budget.waits() == 4);
}

TEST_CASE("a limit below one chunk still lets somebody go on", "[publish_budget]") {
  line l{1};
  l.budget.limit(1000);
  l.budget.count(5000);
  REQUIRE(l.wait('a'));
  REQUIRE(l.wait('b'));
  l.budget.count(-5000);
  CHECK(l.went_on == "a");
  l.budget.done();
  CHECK(l.went_on == "ab");
}

TEST_CASE("one who is gone holds up nobody", "[publish_budget]") {
  line l{1};
  l.budget.count(chunk);
  for (int n = 0; n < 100'000; ++n) REQUIRE(l.budget.wait([] { return false; }));
  REQUIRE(l.wait('a'));
  l.budget.count(-chunk);
  CHECK(l.went_on == "a");
}

TEST_CASE("what a publisher leaves behind counts until it must have been written", "[publish_budget]") {
  line l{1};
  l.budget.count(chunk);
  l.budget.leave(static_cast<std::size_t>(chunk));
  REQUIRE(l.wait('a'));
  l.budget.look_around();
  CHECK(l.went_on.empty());
  l.budget.look_around();
  CHECK(l.went_on == "a");
  CHECK(l.budget.used() == 0);
}

TEST_CASE("uploads that do not go on hold up others only for a while", "[publish_budget]") {
  line l{1};
  const publish_budget::share stuck{l.budget, static_cast<std::size_t>(chunk)};
  REQUIRE(l.wait('a'));
  REQUIRE(l.wait('b'));
  for (int n = 0; n < 5; ++n) l.budget.look_around(5);
  CHECK(l.went_on.empty());
  l.budget.look_around(5);
  CHECK(l.went_on == "a");
  l.budget.done();
  for (int n = 0; n < 5; ++n) l.budget.look_around(5);
  CHECK(l.went_on == "a");
  l.budget.look_around(5);
  CHECK(l.went_on == "ab");
}

TEST_CASE("a share of the budget ends with its owner", "[publish_budget]") {
  publish_budget budget;
  {
    publish_budget::share first{budget, 10};
    auto second = std::move(first);
    first = publish_budget::share{budget, 5};
    CHECK(budget.used() == 15);
    second = {};
    CHECK(budget.used() == 5);
  }
  CHECK(budget.used() == 0);
}

}  // namespace publish_budget_test
