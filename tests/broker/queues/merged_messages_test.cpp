#include "broker/queues/writing/merged_messages.hpp"

#include <catch2/catch_test_macros.hpp>

namespace merged_messages_test {

using namespace posthorn;

namespace {

publish_batch numbered(std::uint64_t number) { return {{}, {1}, {{nullptr, {}, number}}}; }

bool merges(queue_message earlier, queue_message later) { return merge_messages(earlier, later); }

}  // namespace

TEST_CASE("publishes of one sender are joined in order, up to a limit", "[queue]") {
  queue_message all = numbered(0);
  for (std::uint64_t number = 1; number <= merged_count_max; ++number) {
    queue_message next = numbered(number);
    const bool fits = number < merged_count_max;
    REQUIRE(merge_messages(all, next) == fits);
    REQUIRE(std::get<publish_batch>(fits ? all : next).messages.back().number == number);
  }
  CHECK(std::get<publish_batch>(all).messages.size() == merged_count_max);
}

TEST_CASE("messages stay apart if their senders differ, or if one carries a claim", "[queue]") {
  auto other_client = numbered(2), other_start = numbered(2);
  other_client.by = {2};
  other_start.count.incarnation = 2;
  CHECK_FALSE(merges(numbered(1), other_client));
  CHECK_FALSE(merges(numbered(1), other_start));
  CHECK_FALSE(merges(journal_written{}, journal_written{}));
  const arrived plain{std::vector<loaded_message>(1), {}};
  CHECK(merges(plain, plain));
  CHECK_FALSE(merges(plain, arrived{plain.stored, {}, std::make_shared<int>()}));
  CHECK_FALSE(merges(plain, numbered(1)));
}

}  // namespace merged_messages_test
