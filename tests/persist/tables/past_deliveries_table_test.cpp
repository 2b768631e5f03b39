// The store keeps the counts of deliveries while the node is stopped.
#include "persist/tables/past_deliveries_table.hpp"

#include "persist/tools/verify.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <memory>
#include <vector>

namespace past_deliveries_table_test {

using namespace posthorn;

namespace {

constexpr mailbox_id one{5}, gone{6};

}  // namespace

TEST_CASE("what a mailbox knew of deliveries is told to the next start, and to no other", "[persist]") {
  const scratch_directory directory;
  const past_deliveries::returned_message modified{{4}, 2, 7, false, {"annotations", 99}};
  const past_deliveries known{{3}, {modified, {{5}, 0, 1}}};
  {
    auto s = open_store(directory);
    recover(*s);
    REQUIRE(write(*s, {a_queue(one, "q")}).has_value());
    REQUIRE(write(*s, one, {{append(1, "a"), append(4, "b")}, {}}).has_value());
    journal_batch last;
    last.deliveries = std::make_shared<past_deliveries>(known);
    for (const auto mailbox : {one, gone}) REQUIRE(write(*s, mailbox, last).has_value());
  }
  CHECK(verify(directory.path()).value().clean());
  {
    const auto found = recover(*open_store(directory));
    REQUIRE(found.mailboxes.size() == 1);
    const auto& deliveries = found.mailboxes.at(one).deliveries;
    REQUIRE(deliveries);
    // The other one did not survive.
    CHECK(*deliveries == past_deliveries{{3}, {modified}});
  }
  // After a crash, only what came back is known.
  const auto found = recover(*open_store(directory)).mailboxes.at(one).deliveries;
  REQUIRE(found);
  CHECK(found->interrupted);
  CHECK(found->doubtful_up_to == sequence{UINT64_MAX});
  CHECK(found->returned == std::vector<past_deliveries::returned_message>{modified});
}

TEST_CASE("what came back is known after a crash, for each message as it was last", "[persist]") {
  const scratch_directory directory;
  using counts = std::vector<past_deliveries::returned_message>;
  const auto note = [](store& s, mailbox_id mailbox, counts which) {
    journal_batch batch;
    batch.counts = std::move(which);
    REQUIRE(write(s, mailbox, batch).has_value());
  };
  {
    auto s = open_store(directory);
    recover(*s);
    REQUIRE(write(*s, {a_queue(one, "q"), a_queue(gone, "gone")}).has_value());
    REQUIRE(
        write(*s, one, {{append(1, "a"), append(2, "b"), append(3, "c"), append(4, "d")}, {}}).has_value());
    REQUIRE(write(*s, gone, {{append(1, "a")}, {}}).has_value());
    note(*s, one, {{{1}, 1, 1}, {{2}, 3, 4}, {{3}, 65535, 65535, true}, {{9}, 1, 1}});
    note(*s, one, {{{1}}, {{2}, 5, 6, true}});
    note(*s, gone, {{{1}, 1, 1}});
    REQUIRE(write(*s, {queue_removed{a_queue(gone, "gone").queue}}).has_value());
  }
  CHECK(verify(directory.path()).value().clean());
  for (int times = 0; times < 2; ++times) {
    const auto found = recover(*open_store(directory));
    const auto& its = found.mailboxes.at(one).deliveries;
    REQUIRE(its);
    CHECK(its->interrupted);
    // The ninth message was never written, and a count has an end.
    CHECK(its->returned == counts{{{2}, 5, 6, true}, {{3}, 65535, 32767, true}});
    CHECK_FALSE(found.mailboxes.contains(gone));
  }
}

TEST_CASE("a damaged record of past deliveries is found", "[persist]") {
  const std::vector<std::byte> key(8), value(36);
  CHECK_FALSE(read_past_deliveries(key, value).has_value());
  CHECK_FALSE(read_past_deliveries(std::vector<std::byte>(7), value).has_value());
}

}  // namespace past_deliveries_table_test
