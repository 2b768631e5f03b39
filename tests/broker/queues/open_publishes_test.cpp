#include "broker/queues/clients/open_publishes.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdint>
#include <iterator>
#include <random>
#include <set>
#include <utility>
#include <vector>

namespace posthorn::open_publishes_test {

TEST_CASE("exactly the publishes without an answer are rejected", "[queue][rebuild]") {
  using publish = std::pair<std::uint64_t, std::uint64_t>;  // publisher and number
  for (std::uint64_t seed = 0; seed < 200; ++seed) {
    std::mt19937_64 random{seed};
    open_publishes open;
    std::set<publish> expected;
    std::vector<std::uint64_t> last(3);
    for (int step = 0; step < 600; ++step) {
      if (expected.empty() || random() % 100 < 40 + seed % 30) {
        std::vector<arrival> batch;
        for (auto count = random() % 5; count != 0; --count) {
          const auto by = random() % (1 + seed % 3);
          last[by] += random() % 4 == 0 ? 2U : 1U;
          batch.push_back({{}, {by}, last[by]});
          expected.emplace(by, last[by]);
        }
        open.add(batch);
        continue;
      }
      const auto [by, first] = *std::next(expected.begin(), static_cast<long>(random() % expected.size()));
      auto end = first;
      for (auto count = 1 + random() % 6; count != 0 && expected.erase({by, end}) != 0; --count) ++end;
      open.settle(std::vector<settlement>{{{by}, first, end - 1}});
    }
    REQUIRE(open.count() == expected.size());
    std::multiset<publish> rejected;
    for (const auto& run : open.reject_all()) {
      for (auto number = run.first; number <= run.last && run.rejected; ++number)
        rejected.emplace(run.by.value, number);
    }
    REQUIRE(rejected == std::multiset<publish>{expected.begin(), expected.end()});
  }
}

}  // namespace posthorn::open_publishes_test
