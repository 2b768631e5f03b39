// A full store still does some work. A map that is full answers as a full disk does.
#include "persist/lmdb/store_room.hpp"

#include "persist/tools/verify.hpp"
#include "tests/persist/scratch.hpp"

#include <string>
#include <vector>

namespace store_room_test {

using namespace posthorn;

namespace {

constexpr mailbox_id one{1}, two{2};
constexpr std::size_t body_size = 100'000;
constexpr std::uint64_t growth = body_size + 3 * 4096;

// Messages until there is no room for another one; gives how many.
std::uint64_t fill(store& s, std::uint64_t first) {
  auto next = first;
  for (; s.has_room_for(growth); ++next)
    REQUIRE(write(s, one, {{append(next, std::string(body_size, 'b'))}, {}}));
  return next - first;
}

std::unique_ptr<store> a_store(const scratch_directory& directory) {
  auto s = open_store(directory);
  recover(*s);
  REQUIRE(write(*s, {a_queue(one, "one"), a_queue(two, "two")}));
  return s;
}

}  // namespace

TEST_CASE("what was acknowledged is gone from a full store, however it was filled, again and again",
          "[persist][room]") {
  scratch_directory directory;
  auto s = a_store(directory);
  std::uint64_t first = 1, least = UINT64_MAX;
  for (int round = 0; round < 5; ++round) {
    const auto count = fill(*s, first);
    least = std::min(least, count);
    REQUIRE(count > 400);
    // Every second one first, so that no two pages that become free lie side by side.
    for (std::uint64_t odd : {0U, 1U}) {
      journal_batch answers;
      for (auto at = first + odd; at < first + count; at += 2) answers.erasures.push_back({{at}, {at}});
      const mailbox_write w{one, &answers};
      REQUIRE(s->relieve({&w, 1}).value().front());
    }
    while (s->has_pending_erasures()) REQUIRE(s->erase_pending(100));
    first += count;
  }
  CHECK(least > 500);
  s.reset();
  CHECK(verify(directory.path()).value().clean());
  CHECK(verify(directory.path()).value().messages == 0);
}

TEST_CASE("what one transaction freed can be used, though nobody writes another", "[persist][room]") {
  scratch_directory directory;
  auto s = a_store(directory);
  const auto count = fill(*s, 1);
  REQUIRE_FALSE(s->has_room_for(growth));
  journal_batch all{{}, {{{1}, {count}}}};
  const mailbox_write w{one, &all};
  REQUIRE(s->relieve({&w, 1}).value().front());
  while (s->has_pending_erasures()) REQUIRE(s->erase_pending(100'000));
  CHECK(s->has_room_for(count / 2 * growth));
}

TEST_CASE("a dead letter moves in a full store, and what only comes does not", "[persist][room]") {
  scratch_directory directory;
  auto s = a_store(directory);
  const auto count = fill(*s, 1);
  std::uint64_t moved = 0;
  for (std::uint64_t at = 1; at <= count; ++at) {
    journal_batch leaves{{}, {{{at}, {at}}}};
    leaves.moves = true;
    atomic_writes letter;
    letter.transfers = {{two, {at}, message_of(std::string(body_size, 'd')), 0}};
    const mailbox_write w{one, &leaves, &letter};
    moved += s->relieve({&w, 1}).value().front() ? 1U : 0U;
  }
  CHECK(moved == count);
  CHECK(bodies(*s, two).size() == count);
  // Nothing is given for these.
  std::uint64_t taken = 0;
  for (std::uint64_t at = 1; at <= 100; ++at) {
    atomic_writes sent;
    sent.transfers = {{one, {10'000 + at}, message_of(std::string(body_size, 'd')), 0}};
    const mailbox_write w{two, nullptr, &sent};
    taken += s->relieve({&w, 1}).value().front() ? 1U : 0U;
  }
  CHECK(taken < 30);
  journal_batch answer{{}, {{{1}, {1}}}};
  const mailbox_write w{two, &answer};
  CHECK(s->relieve({&w, 1}).value().front());
}

TEST_CASE("several dead letters at once move in a small store that is full", "[persist][room]") {
  scratch_directory directory;
  auto s = open_store(directory, std::uint64_t{40} << 20);
  recover(*s);
  REQUIRE(write(*s, {a_queue(one, "one"), a_queue(two, "two")}));
  const auto count = fill(*s, 1);
  constexpr std::uint64_t at_once = 3;
  for (std::uint64_t first = 1; first + at_once <= count; first += at_once) {
    journal_batch leaves{{}, {{{first}, {first + at_once - 1}}}};
    leaves.moves = true;
    atomic_writes letters;
    for (auto at = first; at < first + at_once; ++at)
      letters.transfers.push_back({two, {at}, message_of(std::string(body_size, 'd')), 0});
    const mailbox_write w{one, &leaves, &letters};
    REQUIRE(s->relieve({&w, 1}).value().front());
  }
}

TEST_CASE("parts that are taken back from a full store may be written again", "[persist][room]") {
  scratch_directory directory;
  auto s = a_store(directory);
  const auto large = message_of(std::string(std::size_t{4} << 20, 'l'));
  const part_write parts{one, {1}, large.get(), 1, 500};
  for (int attempt = 0; attempt < 2; ++attempt) {
    REQUIRE(s->commit({.parts = {&parts, 1}}));
    const std::pair<mailbox_id, sequence> unfinished{one, {1}};
    REQUIRE(s->erase_unfinished({&unfinished, 1}));
    CHECK_FALSE(s->has_pending_erasures());
  }
  journal_batch whole;
  whole.appends.push_back({{1}, large, false});
  REQUIRE(write(*s, one, std::move(whole)));
  CHECK(bodies(*s, one).size() == 1);
}

}  // namespace store_room_test
