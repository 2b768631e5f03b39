#include "persist/tables/pending_erasures.hpp"

#include "mailbox/queue/mailbox.hpp"
#include "persist/store.hpp"
#include "persist/tools/verify.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <atomic>
#include <string>
#include <thread>
#include <vector>

namespace pending_erasures_test {

using namespace posthorn;

namespace {

using strings = std::vector<std::string>;

constexpr mailbox_id one{1}, two{2};

}  // namespace

TEST_CASE("a wide erasure is one step, and is finished in slices", "[persist]") {
  constexpr std::uint64_t count = 6000;
  scratch_directory directory;
  auto s = store_with_messages(directory, count);
  REQUIRE(write(*s, two, {{append(2000, "other")}, {}}));
  REQUIRE(write(*s, one, {{}, {{{2}, {count - 1}}}}));
  CHECK(s->has_pending_erasures());
  CHECK(bodies(*s, one) == strings{"body 1", "body 6000"});
  REQUIRE(s->erase_pending(1000));
  CHECK(s->has_pending_erasures());
  CHECK(bodies(*s, one) == strings{"body 1", "body 6000"});
  CHECK(erase_all_pending(*s, 1000) == 5);
  CHECK(bodies(*s, one) == strings{"body 1", "body 6000"});
  CHECK(bodies(*s, two) == strings{"other"});
  REQUIRE(s->erase_pending(1000));  // nothing left to do
  s.reset();
  const auto report = verify(directory.path()).value();
  CHECK(report.clean());
  CHECK(report.to_be_erased == 0);
  CHECK(report.messages == 3);
}

TEST_CASE("an erasure that the end of the node interrupted is finished by the next one", "[persist]") {
  constexpr std::uint64_t count = 6000;
  scratch_directory directory;
  {
    auto s = store_with_messages(directory, count);
    REQUIRE(write(*s, one, {{}, {{{1}, {count - 2}}}}));
    REQUIRE(s->erase_pending(1000));
  }
  CHECK(verify(directory.path()).value().to_be_erased == count - 1002);
  auto s = open_store(directory);
  const auto recovered = recover(*s);
  CHECK(recovered.message_count == 2);
  CHECK(recovered.mailboxes.at(one).first == sequence{count - 1});
  CHECK(bodies(*s, one) == strings{"body 5999", "body 6000"});
  CHECK(s->has_pending_erasures());
  CHECK(erase_all_pending(*s, 4000) == 2);
  CHECK(bodies(*s, one) == strings{"body 5999", "body 6000"});
  s.reset();
  CHECK(verify(directory.path()).value().messages == 2);
}

TEST_CASE("an erasure within a wider one brings nothing back at the next start", "[persist]") {
  scratch_directory directory;
  {
    auto s = store_with_messages(directory, 6000);
    REQUIRE(write(*s, one, {{}, {{{100}, {5000}}}}));
    REQUIRE(write(*s, one, {{}, {{{1}, {5999}}}}));
  }
  CHECK(recover(*open_store(directory)).message_count == 1);
}

TEST_CASE("who reads while an erasure goes on never sees what is gone", "[persist]") {
  constexpr std::uint64_t count = 6000;
  scratch_directory directory;
  auto s = store_with_messages(directory, count);
  std::atomic<bool> over{false};
  std::uint64_t looks = 0, wrong = 0;
  for (int round = 0; round < 5; ++round) {
    if (round != 0) {
      journal_batch batch;
      for (std::uint64_t n = 1; n < count; ++n) batch.appends.push_back(append(n, "again"));
      REQUIRE(write(*s, one, std::move(batch)));
    }
    REQUIRE(write(*s, one, {{}, {{{1}, {count - 1}}}}));
    over = false;
    std::thread reader{[&] {
      do {
        const auto loaded = s->load(one, {{{1}, {count}}, 10, 10'000});
        const auto surveyed = s->survey(one);
        ++looks;
        if (!loaded || loaded->size() != 1 || loaded->front().at != sequence{count}) ++wrong;
        if (!surveyed || surveyed->count != 1) ++wrong;
      } while (!over);
    }};
    while (s->has_pending_erasures() && s->erase_pending(500)) {
    }
    over = true;
    reader.join();
  }
  CHECK_FALSE(s->has_pending_erasures());
  CHECK(looks >= 5);
  CHECK(wrong == 0);
}

TEST_CASE("messages that come after a restart are not erased with what was purged before it", "[persist]") {
  constexpr std::uint64_t count = 6000;
  const std::uint64_t kept = GENERATE(0U, 10U);  // how many are left in front of what was purged
  scratch_directory directory;
  {
    auto s = store_with_messages(directory, count);
    REQUIRE(write(*s, one, {{}, {{{kept + 1}, {count}}}}));
  }
  std::uint64_t published = 0;
  for (int restart = 0; restart < 3; ++restart) {
    auto s = open_store(directory);
    const auto recovered = recover(*s);
    REQUIRE(recovered.mailboxes.at(one).count == kept + published);
    mailbox box{true, {}, recovered.mailboxes.at(one)};
    effects fx;
    std::vector<arrival> arrivals{{message_of("new " + std::to_string(++published)), {1}, 1}};
    box.publish(arrivals, fx);
    REQUIRE(write(*s, one, box.take_batch()));
    if (restart == 1) erase_all_pending(*s, 1000);
    const auto now = bodies(*s, one);
    REQUIRE(now.size() == kept + published);
    CHECK(now.back() == "new " + std::to_string(published));
  }
}

TEST_CASE("the messages of a removed queue go with it, and its id is not used again while they are there",
          "[persist]") {
  scratch_directory directory;
  {
    auto s = store_with_messages(directory, 50);
    auto last = a_queue({9}, "nine");
    REQUIRE(write(*s, {last}));
    REQUIRE(write(*s, {9}, {{append(1, "a"), append(2, "b")}, {}}));
    REQUIRE(write(*s, {queue_removed{last.queue}}));
    CHECK(bodies(*s, {9}).empty());
  }
  {
    auto s = open_store(directory);
    const auto recovered = recover(*s);
    CHECK(recovered.vhosts.at("/").queues.size() == 2);
    CHECK(recovered.message_count == 50);
    CHECK(recovered.last_mailbox >= mailbox_id{9});
    REQUIRE(s->has_pending_erasures());
    erase_all_pending(*s, 1000);
  }
  const auto report = verify(directory.path()).value();
  CHECK(report.clean());
  CHECK(report.to_be_erased == 0);
  CHECK(report.messages == 50);
}

TEST_CASE("messages without a queue are erased after the next start", "[persist]") {
  scratch_directory directory;
  {
    auto s = store_with_messages(directory, 3);
    REQUIRE(write(*s, {40}, {{append(1, "a"), append(2, "b")}, {}}));
    REQUIRE(write(*s, {41}, {{append(7, "c", true)}, {}}));
  }
  auto s = open_store(directory);
  const auto recovered = recover(*s);
  CHECK(recovered.message_count == 3);
  CHECK_FALSE(recovered.mailboxes.contains({40}));
  CHECK(recovered.last_mailbox == mailbox_id{41});
  CHECK(s->has_pending_erasures());
  erase_all_pending(*s, 10);
  s.reset();
  const auto report = verify(directory.path()).value();
  CHECK(report.to_be_erased == 0);
  CHECK(report.messages == 3);
}

TEST_CASE("a commit that finds no room leaves no pending erasure behind", "[persist]") {
  scratch_directory directory;
  auto s = store_with_messages(directory, 5000, std::uint64_t{4} << 20);
  journal_batch batch{{}, {{{1}, {5000}}}};
  for (std::uint64_t n = 0; n < 600; ++n)
    batch.appends.push_back(append(10'000 + n, std::string(10'000, 'b')));
  REQUIRE_FALSE(write(*s, one, std::move(batch)));
  CHECK_FALSE(s->has_pending_erasures());
  CHECK(bodies(*s, one).size() == 5000);
  REQUIRE(s->erase_pending(10'000));
  CHECK(bodies(*s, one).size() == 5000);
}

}  // namespace pending_erasures_test
