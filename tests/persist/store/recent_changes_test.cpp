#include "persist/store/recent_changes.hpp"

#include "tests/persist/scratch.hpp"

#include <cstdint>
#include <vector>

namespace recent_changes_test {

using namespace posthorn;

namespace {

constexpr mailbox_id one{1}, two{2};
constexpr sequence_range all{{0}, {UINT64_MAX}};

std::vector<std::uint64_t> messages_of(const recent_changes& changes, mailbox_id mailbox) {
  std::vector<std::uint64_t> out;
  for (const auto& a : changes.messages(mailbox, all, 100)) out.push_back(a.at.value);
  return out;
}

}  // namespace

TEST_CASE("a message that was written and erased leaves nothing to do", "[log]") {
  recent_changes changes;
  changes.add(one, {{append(1, "a"), append(2, "b"), append(3, "c")}, {}});
  changes.add(two, {{append(7, "d")}, {}});
  CHECK(changes.size() > 0);
  CHECK(changes.growth() > changes.size());
  changes.add(one, {{}, {{{1}, {2}}}});
  CHECK(messages_of(changes, one) == std::vector<std::uint64_t>{3});
  CHECK(changes.erasures(one).empty());
  changes.add(one, {{append(4, "e")}, {{{3}, {4}}}});  // one of them in the same batch
  changes.add(two, {{}, {{{7}, {7}}}});
  CHECK(changes.empty());
  CHECK(changes.size() == 0);
  CHECK(changes.growth() == 0);
}

TEST_CASE("what may stand in the tables is erased there, too", "[log]") {
  recent_changes changes;
  changes.add(one, {{append(5, "a")}, {{{3}, {5}}}});
  CHECK(messages_of(changes, one).empty());
  CHECK(changes.erasures(one) == std::vector<sequence_range>{{{3}, {5}}});
  changes.add(one, {{}, {{{6}, {6}}, {{9}, {9}}}});
  CHECK(changes.erasures(one) == std::vector<sequence_range>{{{3}, {6}}, {{9}, {9}}});
  const auto batches = changes.batches();
  REQUIRE(batches.size() == 1);
  CHECK(batches.front().first == one);
  CHECK(batches.front().second.appends.empty());
  CHECK(batches.front().second.erasures.size() == 2);
}

}  // namespace recent_changes_test
