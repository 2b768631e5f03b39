#include "persist/lmdb/damage_remedy.hpp"
#include "persist/lmdb/environment.hpp"
#include "persist/lmdb/page_check.hpp"
#include "persist/lmdb/page_layout.hpp"
#include "tests/persist/replica_bench.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <chrono>
#include <random>
#include <thread>

namespace posthorn::damage_test {

constexpr auto group = replica_bench::group;
const auto page_size = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));

// The store may be open: its map shows the change.
void overwrite(const scratch_directory& directory, std::size_t offset, std::string_view bytes) {
  std::fstream file{directory.path() / "data.mdb", std::ios::in | std::ios::out | std::ios::binary};
  file.seekp(static_cast<std::streamoff>(offset));
  file << bytes;
}

// Lowers the count of the leaf that contains this text, which hides its last record from LMDB.
void hide_record_near(const scratch_directory& directory, std::string_view text) {
  const auto content = directory.content();
  const auto found = content.find(text);
  REQUIRE(found != std::string::npos);
  const auto offset = found - found % page_size + 12;
  const auto lower = static_cast<std::uint16_t>(native_number_at<std::uint16_t>(as_key(content), offset) - 2);
  overwrite(directory, offset, as_text(std::as_bytes(std::span{&lower, 1})));
}

void make_member(const scratch_directory& directory) {
  std::filesystem::create_directories(directory.path() / "cluster");
  directory.set_content("", "cluster/member");
}

void fill(replica_bench& bench, std::size_t padding = 20) {
  bench.carry_out(change_of({1}, appends_of(1, 2000, padding)));
  bench.flush();
}

void refill(const replica_bench& damaged, const replica_bench& source) {
  REQUIRE(damaged.writer().erase(group));
  std::string name;
  do {
    const auto slice = source.slice(name, 100'000);
    REQUIRE(damaged.take(slice));
    name = slice.next;
  } while (!name.empty());
  REQUIRE(damaged.writer().end_copy(group, source.index));
}

result<std::vector<loaded_message>> load_from(const store& from, std::uint64_t first) {
  return from.load({1}, {{{first}, sequence_end}, 5000, std::size_t{1} << 30, true});
}

bool has_words(const std::string& text, std::string_view words) {
  return text.find(words) != std::string::npos;
}

error refusal_of(const scratch_directory& directory) {
  const auto before = directory.content();
  const auto opened = store::open({directory.path(), small_map, false});
  REQUIRE_FALSE(opened);
  CHECK(opened.error().code == errc::corrupted);
  CHECK((directory.content() == before));
  return opened.error();
}

TEST_CASE("no read passes a record that a damaged page hides", "[persist]") {
  const scratch_directory directory;
  const auto s = store_with_messages(directory, 2000);
  hide_record_near(directory, "body 1000");
  std::uint64_t last_failed = 0;
  for (std::uint64_t at = 990; at < 2000; ++at) {
    const auto one = s->load({1}, {{{at}, sequence_end}, 1, 0});
    if (one) REQUIRE(one->front().at.value == at);
    if (!one) last_failed = at;
  }
  CHECK(last_failed >= 1000);
  CHECK(has_words(load_from(*s, 1).error().text, page_damage_words));
  CHECK(load_from(*s, 1).error().detail == error_detail::damaged_page);
}

TEST_CASE("a damaged page with data that no other node has stops the start, and nothing is changed",
          "[persist]") {
  const scratch_directory directory;
  store_with_messages(directory, 2000).reset();
  hide_record_near(directory, "body 1000");
  CHECK(has_words(verify(directory.path()).value().problems.at(0), "in table messages"));
  CHECK(has_words(refusal_of(directory).text, "restore a copy"));
  make_member(directory);
  const auto text = refusal_of(directory).text;
  CHECK(has_words(text, "start the node with an empty one"));
  CHECK_FALSE(has_words(text, "restore"));
}

TEST_CASE("a member rebuilds a file whose damaged pages had only replicated messages", "[persist]") {
  replica_bench b, source;
  const bool has_outlines = GENERATE(true, false);
  fill(source);
  fill(b);
  REQUIRE(write(*b.s, {a_queue({2}, "own")}));
  REQUIRE(write(*b.s, {2}, {{append(1, "only here")}, {}}));
  b.s.reset();
  for (std::uint64_t first = 0; !has_outlines && first <= 2000; first += message_outline::block_width)
    tamper(b.directory, "replica_notes", key_under(1, replica_key::outlines, first), std::nullopt);
  make_member(b.directory);
  hide_record_near(b.directory, "1000....");
  for (int start = 0; start < 2; ++start) {
    b.crash();
    CHECK(b.writer().scrub().damaged_groups().contains(group));
    CHECK_FALSE(b.writer().scrub().damaged_page());
    CHECK(std::filesystem::exists(b.directory.path() / "data.mdb.damaged"));
  }
  CHECK(bodies(*b.s, {2}) == std::vector<std::string>{"only here"});
  refill(b, source);
  b.crash();
  CHECK(b.writer().scrub().damaged_groups().empty());
  CHECK_FALSE(std::filesystem::exists(b.directory.path() / "data.mdb.damaged"));
  CHECK(b.digest() == source.digest());
  const auto report = b.verified();
  CHECK(report.clean());
  CHECK(report.replicas == source.verified().replicas);
  CHECK(report.replicas.at(group.value).messages == 2000);
}

TEST_CASE("a replicated message that is missing fails reads, copies and verify", "[persist]") {
  replica_bench b;
  fill(b);
  b.s.reset();
  const auto lost = GENERATE(std::uint64_t{1}, 176, 1000, 2000);
  tamper(b.directory, "messages", as_text(message_key{{1}, {lost}}), std::nullopt);
  const auto text = "message " + std::to_string(lost) + " of mailbox 1 is missing";
  CHECK(b.verified().problems == std::vector{text});
  b.crash();
  CHECK(load_from(*b.s, lost + 1).value().size() == 2000 - lost);
  CHECK(b.writer().scrub().damaged_groups().empty());
  CHECK(load_from(*b.s, lost).error().text == text);
  CHECK(b.writer().scrub().damaged_groups().at(group) == text);
  CHECK_FALSE(read_group_slice(b.writer().snapshot().value(), group, {}, SIZE_MAX, 0));
}

TEST_CASE("a replica with damaged outlines and a damaged state takes changes, and can be erased",
          "[persist]") {
  replica_bench b;
  atomic_writes turn;
  turn.states.emplace_back().now.path = "/kind/one";
  turn.states.back().now.mailbox = {2};
  b.carry_out(change_of({1}, appends_of(1, 10)));
  b.carry_out(change_of({2}, {}, turn));
  b.flush();
  b.s.reset();
  tamper(b.directory, "replica_notes", key_under(1, replica_key::outlines, 0), "no record");
  tamper(b.directory, "state", "/kind/one", "no record");
  b.crash();
  b.carry_out(change_of({1}, appends_of(11, 12)));
  b.flush();
  CHECK_FALSE(b.reads().survey({1}, sequence_end, {}));
  REQUIRE(b.writer().erase(group));
  CHECK(b.writer().scrub().damaged_groups().empty());
  CHECK(b.verified().clean());
}

TEST_CASE("the scrub finds damage that nobody reads", "[persist]") {
  replica_bench b;
  fill(b, 1000);
  auto& scrub = b.writer().scrub();
  const auto soon = [](const auto& holds) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds{60};
    while (std::chrono::steady_clock::now() < deadline) {
      if (holds()) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds{1});
    }
    return false;
  };
  const auto expected = b.digest();
  scrub.start({.step_pause = {}, .rest_min = {}, .rest_max = std::chrono::milliseconds{1}});
  REQUIRE(soon([&] { return scrub.take_digests()[group] == expected; }));
  SECTION("in a body") {
    overwrite(b.directory, b.directory.content().find("1900....") + 6, "!");
    CHECK(soon([&] { return scrub.damaged_groups().contains(group); }));
    CHECK_FALSE(scrub.damaged_page());
  }
  SECTION("in a page") {
    hide_record_near(b.directory, "1900....");
    CHECK(soon([&] { return scrub.damaged_page().has_value(); }));
  }
}

TEST_CASE("a flipped bit in the head of any page is noticed, or changes no record", "[persist]") {
  replica_bench b;
  for (std::uint64_t round = 0; round < 6; ++round) {
    b.carry_out(change_of({1}, appends_of(100 * round + 1, 100 * round + 80, 20)));
    b.carry_out(change_of({2}, appends_of(round + 1, round + 1, 3000 * round)));
    b.carry_out(change_of({1}, erasure_of(100 * round + 10, 100 * round + 30)));
    b.flush();
  }
  b.s.reset();
  const auto environment = open_to_look(b.directory.path()).value();
  const auto keys = [&] {
    std::optional<std::string> all{std::in_place};
    const auto add = [&](const std::string&, const cursor::item& one) { *all += as_text(one.key); };
    return check_pages(environment.get(), UINT64_MAX, add).damage.empty() ? all : std::nullopt;
  };
  const auto sound = keys();
  REQUIRE(sound);
  const auto content = b.directory.content();
  std::mt19937 random{1};
  unsigned noticed = 0;
  for (int round = 0; round < 1000; ++round) {
    const auto offset = (2 + random() % (content.size() / page_size - 2)) * page_size + random() % 24;
    overwrite(b.directory, offset, std::string(1, static_cast<char>(content[offset] ^ 1 << random() % 8)));
    const auto now = keys();
    REQUIRE((!now || now == sound));
    noticed += now ? 0U : 1U;
    overwrite(b.directory, offset, content.substr(offset, 1));
  }
  CHECK(noticed > 300);
}

TEST_CASE("a member that has ended because of its store checks all of it at its next start", "[persist]") {
  replica_bench b;
  fill(b);
  b.s.reset();
  make_member(b.directory);
  overwrite(b.directory, b.directory.content().find("1000....") + 6, "!");
  const auto finds_damage = [&] {
    const auto s = store::open({.directory = b.directory.path(), .sync = false, .read_at_start_max = 0});
    return !s.value()->replicas().writer().scrub().damaged_groups().empty();
  };
  CHECK_FALSE(finds_damage());
  CHECK(has_words(remedy_by_restart(b.directory.path()), "start the node again"));
  CHECK(finds_damage());
  CHECK_FALSE(is_check_requested(b.directory.path()));
}

}  // namespace posthorn::damage_test
