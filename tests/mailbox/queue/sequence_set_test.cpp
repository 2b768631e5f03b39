#include "mailbox/queue/sequence_set.hpp"

#include <catch2/catch_test_macros.hpp>

#include <bitset>
#include <random>

namespace sequence_set_test {

using namespace posthorn;

TEST_CASE("a set of ranges has the same sequences as a set of bits, in as few ranges as can be",
          "[mailbox]") {
  std::mt19937_64 random{7};
  sequence_set set;
  std::bitset<80> bits;
  for (int step = 0; step < 2000; ++step) {
    const auto first = random() % 64, last = first + random() % 8;
    const bool adds = random() % 2 == 0;
    adds ? set.add({{first}, {last}}) : set.remove({{first}, {last}});
    for (auto at = first; at <= last; ++at) bits[at] = adds;
    std::bitset<80> found;
    for (std::size_t at = 0; at < found.size(); ++at) found[at] = set.contains({at});
    REQUIRE(found == bits);
    REQUIRE(set.ranges().size() == (bits & ~(bits << 1)).count());
  }
}

}  // namespace sequence_set_test
