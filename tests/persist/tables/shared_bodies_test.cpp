#include "persist/tables/shared_bodies.hpp"

#include "persist/lmdb/keys.hpp"
#include "persist/tools/verify.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <string>
#include <vector>

namespace shared_bodies_test {

using namespace posthorn;

namespace {

using strings = std::vector<std::string>;

constexpr mailbox_id one{1}, two{2};

std::string shared_body(std::size_t size) { return "<begin>" + std::string(size, 's'); }

result<void> write_both(store& s, const envelope_ptr& message) {
  journal_batch first{{{{1}, message}}, {}}, second{{{{7}, message, false, 4711}}, {}};
  const std::vector<mailbox_write> both{{one, &first}, {two, &second}};
  return s.commit({.mailboxes = both});
}

std::size_t copies_in(const std::string& file) {
  std::size_t count = 0;
  for (auto at = file.find("<begin>"); at != std::string::npos; at = file.find("<begin>", at + 1)) ++count;
  return count;
}

std::string key_of(mailbox_id mailbox, sequence at) { return std::string{as_text(message_key{mailbox, at})}; }

}  // namespace

TEST_CASE("a message for several mailboxes is stored once, and goes with the last of them", "[persist]") {
  scratch_directory directory;
  const auto body = shared_body(GENERATE(600U, 100'000U));
  const bool by_purge = GENERATE(false, true);
  auto s = store_with_messages(directory);
  REQUIRE(write_both(*s, fanned_out(message_of(body), 5)));
  CHECK(copies_in(directory.content()) == 1);
  REQUIRE(write_both(*s, fanned_out(message_of(body), 5)));  // a commit may be written twice
  s.reset();
  CHECK(verify(directory.path()).value().clean());

  s = open_store(directory);
  CHECK(recover(*s).mailboxes.at(two).size == body.size());
  CHECK(s->load(two, {{{7}, {7}}, 1, 0}).value().front().expires_at == 4711);
  REQUIRE(write(*s, one, {{}, {{{1}, {by_purge ? 1'000'000U : 1U}}}}));
  erase_all_pending(*s, 3);
  CHECK(bodies(*s, one).empty());
  CHECK(bodies(*s, two) == strings{body});
  REQUIRE(write(*s, two, {{}, {{{7}, {by_purge ? 1'000'000U : 7U}}}}));
  erase_all_pending(*s, 3);
  CHECK(s->last_stored(shared_bodies).value() == sequence{});
  CHECK(s->last_stored(shared_counts).value() == sequence{});
}

TEST_CASE("a small message, and one for a single mailbox, are stored in each", "[persist]") {
  scratch_directory directory;
  const auto s = store_with_messages(directory);
  const bool is_small = GENERATE(false, true);
  REQUIRE(
      write_both(*s, is_small ? fanned_out(message_of(shared_body(100)), 5) : message_of(shared_body(600))));
  CHECK(s->last_stored(shared_bodies).value() == sequence{});
}

TEST_CASE("the log has a message for several mailboxes once in a commit", "[persist]") {
  scratch_directory directory, crashed;
  const auto body = shared_body(100);
  const auto s = store_with_messages(directory, 0, small_map, small_log);
  REQUIRE(write_both(*s, fanned_out(message_of(body), 5)));
  CHECK(copies_in(directory.content(commit_log::file_name)) == 1);
  crashed.set_content(directory.content());
  crashed.set_content(directory.content(commit_log::file_name), commit_log::file_name);
  const auto again = open_store(crashed, small_map, small_log);
  CHECK(bodies(*again, one) == strings{body});
  CHECK(bodies(*again, two) == strings{body});
}

TEST_CASE("a shared message or count that is lost is found by verify, and harms no later message",
          "[persist]") {
  scratch_directory directory;
  const auto body = shared_body(600);
  const auto message = fanned_out(message_of(body), 5);
  REQUIRE(write_both(*store_with_messages(directory), message));
  const bool of_count = GENERATE(false, true);
  tamper(directory, "messages", key_of(of_count ? shared_counts : shared_bodies, shared_place_of(*message)),
         "damage");
  const auto report = verify(directory.path()).value();
  REQUIRE_FALSE(report.clean());
  CHECK(report.problems.front().find(of_count ? "has 2 references" : "shares with other") !=
        std::string::npos);

  const auto s = open_store(directory);
  REQUIRE(write(*s, one, {{{{2}, message}}, {}}));
  CHECK(body_of(*s->load(one, {{{2}, {2}}, 1, 0}).value().front().message) == body);
}

TEST_CASE("the mark of a fan-out is in an envelope's bytes, and changes none that others have", "[persist]") {
  const auto plain = message_of("body");
  const auto marked = fanned_out(plain, 9);
  CHECK_FALSE(plain->is_fanned_out());
  const auto read = envelope::read(marked->bytes()).value();
  CHECK(read->fan_out_number() == 9);
  CHECK(body_of(*read) == "body");
  CHECK(fanned_out(read, 10)->fan_out_number() == 9);

  auto own = message_of("body");
  const auto* const before = own.get();
  CHECK(fanned_out(std::move(own), 0).get() == before);
}

}  // namespace shared_bodies_test
