#include "persist/store/unread_mailbox.hpp"

#include "persist/lmdb/keys.hpp"
#include "persist/tables/message_record.hpp"
#include "tests/persist/scratch.hpp"

#include <memory>
#include <string>
#include <vector>

namespace unread_mailbox_test {

using namespace posthorn;

namespace {

constexpr mailbox_id one{1}, two{2};

// A store that has left its queues unread.
struct lazy_start {
  explicit lazy_start(const scratch_directory& directory) {
    store_settings settings{directory.path(), small_map, false};
    settings.log_size = 0;
    settings.read_at_start_max = 0;
    opened = store::open(settings).value();
    found = recover(*opened);
  }

  [[nodiscard]] unread_mailbox begin(mailbox_id id) const {
    REQUIRE(found.mailboxes.at(id).is_unread);
    return {id, found.mailboxes.at(id), opened->last_stored(id).value()};
  }
  result<recovered_mailbox> read(unread_mailbox what) {
    for (slices = 0; !what.is_read; ++slices) {
      auto clearing = opened->read_on(what);
      if (!clearing) return clearing.error();
      REQUIRE(write(*opened, what.id, std::move(*clearing)));
    }
    return what.found;
  }

  std::unique_ptr<store> opened;
  recovered_store found;
  std::size_t slices = 0;
};

}  // namespace

TEST_CASE("a queue that is read after the start has what a start would have found", "[persist]") {
  scratch_directory directory, copy;
  {
    const auto s = store_with_messages(directory, 10'000);
    const auto large = message_of(std::string(20'000, 'l'));
    REQUIRE(write(
        *s, one,
        {{append(10'001, "gone", true), append(10'002, "gone", true), {{10'003}, large}}, {{{2}, {5000}}}}));
    const part_write unfinished{one, {10'004}, large.get(), 1, 2};
    REQUIRE(s->commit({.parts = {&unfinished, 1}}));
  }
  copy.set_content(directory.content());
  const auto eager = open_store(copy);
  const auto expected = recover(*eager).mailboxes.at(one);

  lazy_start lazy{directory};
  CHECK(lazy.found.message_count == 0);
  const auto reading = lazy.begin(one);
  REQUIRE(write(*lazy.opened, one, {{append(10'005, "since the start", true)}, {}}));
  const auto found = lazy.read(reading).value();
  CHECK(lazy.slices == 2);
  CHECK(found.count == 5002);
  CHECK(found.count == expected.count);
  CHECK(found.size == expected.size);
  CHECK(found.first == expected.first);
  CHECK(found.last == expected.last);
  CHECK(found.used == sequence{10'004});
  auto all = bodies(*eager, one);
  all.emplace_back("since the start");
  CHECK(bodies(*lazy.opened, one) == all);
  REQUIRE(write(*lazy.opened, one, {{}, {{{10'005}, {10'005}}}}));
  CHECK(lazy.opened->last_stored(one).value() == sequence{10'003});
}

TEST_CASE("what a stop knew of deliveries lasts until the queue is read, and its counts after that",
          "[persist]") {
  scratch_directory directory;
  {
    const auto s = store_with_messages(directory, 3);
    journal_batch last{{append(4, "gone", true)}, {}};
    last.deliveries = std::make_shared<past_deliveries>(past_deliveries{{1}, {{{2}, 3, 4}, {{4}, 1, 1}}});
    REQUIRE(write(*s, one, std::move(last)));
  }
  const past_deliveries left{{1}, {{{2}, 3, 4}}};
  (void)lazy_start{directory};
  {
    lazy_start lazy{directory};
    CHECK(*lazy.read(lazy.begin(one)).value().deliveries == left);
  }
  lazy_start after_a_crash{directory};
  const auto known = after_a_crash.read(after_a_crash.begin(one)).value().deliveries;
  CHECK(known->interrupted);
  CHECK(known->returned == left.returned);
}

TEST_CASE("a damaged message is damage of its queue alone, if the start has not read it", "[persist]") {
  scratch_directory directory;
  REQUIRE(write(*store_with_messages(directory, 3), two, {{append(1, "whole")}, {}}));
  tamper(directory, "messages", as_text(message_key{one, {2}}), "this is no record of a message");
  lazy_start lazy{directory};
  const auto damaged = lazy.read(lazy.begin(one));
  REQUIRE_FALSE(damaged);
  CHECK(damaged.error().code == errc::corrupted);
  CHECK(damaged.error().text.starts_with("message 2: "));
  CHECK(lazy.read(lazy.begin(two)).value().count == 1);
}

TEST_CASE("messages of nobody are found between and behind unread queues", "[persist]") {
  scratch_directory directory;
  {
    const auto s = store_with_messages(directory, 3);
    REQUIRE(write(*s, {a_queue({4}, "four")}));
    for (const std::uint64_t id : {3U, 4U, 5U}) REQUIRE(write(*s, {id}, {{append(1, "body")}, {}}));
  }
  lazy_start lazy{directory};
  CHECK(lazy.found.last_mailbox == mailbox_id{5});
  erase_all_pending(*lazy.opened, 10);
  CHECK(lazy.opened->last_stored({3}).value() == sequence{});
  CHECK(lazy.opened->last_stored({4}).value() == sequence{1});
  CHECK(lazy.opened->last_stored({5}).value() == sequence{});
}

}  // namespace unread_mailbox_test
