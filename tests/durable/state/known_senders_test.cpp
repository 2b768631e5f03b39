#include "durable/state/known_senders.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <numeric>
#include <random>
#include <set>

namespace known_senders_test {

using namespace posthorn;

TEST_CASE("numbers are known in whichever order they came, also after they were written and read",
          "[senders]") {
  std::mt19937 random{7};
  std::vector<std::uint64_t> numbers(2 * known_senders::runs_max);
  std::iota(numbers.begin(), numbers.end(), 1);
  for (int round = 0; round < 20; ++round) {
    std::shuffle(numbers.begin(), numbers.end(), random);
    std::vector<std::string> lines{"ask-1-2-0"};
    std::set<std::uint64_t> added;
    for (const auto number : numbers) {
      known_senders known{lines};
      REQUIRE(lines == std::vector<std::string>{"ask-1-2-0"});
      REQUIRE(std::all_of(numbers.begin(), numbers.end(), [&](std::uint64_t n) {
        return known.has({"a", n}) == added.contains(n);
      }));
      REQUIRE_FALSE(known.has({"b", number}));
      known.add({"a", number}, 5);
      added.insert(number);
      known.append_to(lines);
    }
    CHECK(lines.back() == "once a 5 1 64");
  }
}

TEST_CASE("the lowest run goes first, and a gap never counts as taken", "[senders]") {
  std::vector<std::string> none;
  known_senders known{none};
  for (std::uint64_t n = 0; n <= known_senders::runs_max; ++n) known.add({"a", 2 * n + 1}, 0);
  CHECK_FALSE(known.has({"a", 1}));
  CHECK_FALSE(known.has({"a", 2}));
  CHECK(known.has({"a", 3}));
}

TEST_CASE("the sender that was silent for longest is forgotten, and any after a day", "[senders]") {
  std::vector<std::string> none;
  known_senders known{none};
  for (std::size_t n = 0; n < known_senders::count_max; ++n) known.add({std::to_string(n), 1}, 0);
  known.add({"0", 2}, 1);
  known.add({"new", 1}, 1);
  CHECK(known.has({"0", 1}));
  CHECK_FALSE(known.has({"1", 1}));
  CHECK(known.has({"2", 1}));
  known.add({"late", 1}, known_senders::silence_max + 1);
  CHECK(known.has({"0", 1}));
  CHECK_FALSE(known.has({"2", 1}));
}

TEST_CASE("an evicted sender can be restored with its numbers", "[senders]") {
  std::vector<std::string> none;
  known_senders known{none};
  for (std::size_t n = 0; n < known_senders::count_max; ++n)
    REQUIRE_FALSE(known.add({std::to_string(n), 1}, 5));
  const auto evicted = known.add({"new", 1}, 6).value();
  CHECK(evicted.needed_until == 5 + known_senders::silence_max);
  CHECK_FALSE(known.has_sender("0"));
  known.restore(evicted.line);
  CHECK(known.add({"0", 3}, 7).value().name == "1");
  CHECK(known.has({"0", 1}));
  CHECK_FALSE(known.has({"0", 2}));
  CHECK(known.has({"0", 3}));
}

}  // namespace known_senders_test
