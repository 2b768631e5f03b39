// Turns that wait in memory: behind the store's log, and behind that of a Raft group.
#include "persist/tools/backup.hpp"
#include "tests/persist/replica_bench.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <atomic>
#include <string>
#include <thread>
#include <vector>

namespace logged_turns_test {

using namespace posthorn;

namespace {

using strings = std::vector<std::string>;

constexpr mailbox_id queue{1}, own{2};
constexpr const char* path = "/actors/account/7";

actor_state state_after(std::uint64_t turn) {
  return {path, own, {turn + 10}, 3, turn, std::vector<std::byte>(8 * turn, std::byte{7}), 4, 5, {"a", "bc"}};
}

atomic_writes turn_number(std::uint64_t turn) {
  atomic_writes out;
  out.states.push_back({state_after(turn), false, turn > 1});
  return out;
}

struct logging_store {
  logging_store() {
    REQUIRE(write(*s, turn_number(1), own, {{append(1, "request")}, {}}));
    REQUIRE(s->empty_log());
  }

  void write_second_turn() const {
    auto turn = turn_number(2);
    turn.transfers.push_back({queue, {5}, message_of("sent")});
    REQUIRE(write(*s, turn, own, erasure_of(1, 1)));
  }
  [[nodiscard]] std::unique_ptr<store> after_crash(const std::string& log) const {
    copy.set_content(directory.content());
    copy.set_content(log, commit_log::file_name);
    return open_store(copy, small_map, small_log);
  }
  [[nodiscard]] std::string log() const { return directory.content(commit_log::file_name); }

  scratch_directory directory, copy;
  std::unique_ptr<store> s = store_with_messages(directory, 0, small_map, small_log);
};

void check_second_turn(const store& s) {
  CHECK(s.read_state(path).value() == state_after(2));
  CHECK(bodies(s, queue) == strings{"sent"});
  CHECK(s.survey(own).value().count == 0);
  CHECK(s.survey(own).value().used == sequence{12});
}

}  // namespace

TEST_CASE("a turn that replaces a damaged record is not logged, and the store still opens", "[log]") {
  const bool is_timer = GENERATE(false, true), removes = GENERATE(false, true);
  logging_store b;
  auto turn = turn_number(2);
  turn.timers.push_back({{path, "tick", 100, 0, message_of("due")}});
  turn.entries.push_back({path, {"istate", {std::byte{1}}}, entry_write::action::put});
  REQUIRE(write(*b.s, turn, own, erasure_of(1, 1)));
  REQUIRE(b.s->empty_log());
  b.s.reset();
  tamper(b.directory, is_timer ? "timer_names" : "entries", name_key(path, is_timer ? "tick" : "istate"),
         "x");
  b.s = open_store(b.directory, small_map, small_log);
  if (removes) {
    turn = turn_number(3);
    turn.states.front().forget = true;
  }
  const auto logged = b.s->figures_of_log().commits;
  const auto written = write(*b.s, turn, own, erasure_of(1, 1));
  CHECK(b.s->figures_of_log().commits == logged);
  CHECK(b.after_crash(b.log())->read_state(path).value().has_value() == !(removes && written));
}

TEST_CASE("a turn touches only the log, and is whole for readers, after a crash and in a backup", "[log]") {
  const logging_store b;
  const auto tables = b.directory.content();
  b.write_second_turn();
  CHECK(b.directory.content() == tables);
  check_second_turn(*b.s);
  check_second_turn(*b.after_crash(b.log()));
  const scratch_directory backup;
  REQUIRE(back_up({b.directory.path(), backup.path() / "store"}));
  check_second_turn(*store::open({backup.path() / "store", small_map, false}).value());
  REQUIRE(b.s->empty_log());
  check_second_turn(*b.after_crash({}));
}

TEST_CASE("a turn whose log entry is torn leaves no trace", "[log]") {
  const logging_store b;
  b.write_second_turn();
  auto log = b.log();
  log.at(log.find(path)) = 'x';
  const auto s = b.after_crash(log);
  CHECK(s->read_state(path).value() == state_after(1));
  CHECK(s->survey(queue).value().count == 0);
  CHECK(bodies(*s, own) == strings{"request"});
}

TEST_CASE("a logged state never hides a later one, nor a removal", "[log]") {
  const logging_store b;
  b.write_second_turn();
  auto later = turn_number(3);
  const bool removes = later.states.front().forget = GENERATE(false, true);
  if (!removes) later.timers.push_back({{path, "timer", 1, 0, nullptr}});
  if (GENERATE(false, true)) later.receipts.push_back({queue, {1}, 1, {}});  // The log takes no receipt.
  REQUIRE(write(*b.s, later, own));
  const auto expected = removes ? std::nullopt : std::optional{state_after(3)};
  CHECK(b.s->read_state(path).value() == expected);
  CHECK(b.s->has_timer(path, "timer").value() == !removes);
  CHECK(b.after_crash(b.log())->read_state(path).value() == expected);
}

TEST_CASE("a logged erasure spares a message that a later turn sends into its range", "[log]") {
  const logging_store b;
  REQUIRE(write(*b.s, queue, erasure_of(3, 7)));
  b.write_second_turn();
  check_second_turn(*b.after_crash(b.log()));
  REQUIRE(b.s->empty_log());
  check_second_turn(*b.s);
}

TEST_CASE("turns that fill the map leave enough space to empty the log", "[log]") {
  const scratch_directory directory;
  const auto s = open_store(directory, std::uint64_t{2} << 20U, 8 * small_log);
  const auto message = message_of(std::string(10'000, 'x'));
  std::size_t count = 0;
  for (; s->figures_of_log().commits == count; ++count) {
    atomic_writes turn;
    turn.timers.push_back({{path, std::to_string(count), 1, 0, message}});
    REQUIRE(write(*s, turn, own));
  }
  CHECK(count > 10);
  CHECK(s->figures_of_log().waiting == 0);
  CHECK(s->timers_of(path, SIZE_MAX).value().size() == count);
}

TEST_CASE("a reader sees each confirmed turn whole while the log moves to the tables", "[log]") {
  const logging_store b;
  std::atomic<std::int64_t> confirmed{0}, wrong_count{0};
  const auto replace_timer = [&](std::int64_t due) {
    atomic_writes turn;
    turn.timers.push_back({{path, std::to_string(due - 1), 0, 0, nullptr}, true});
    turn.timers.push_back({{path, std::to_string(due), due, 0, nullptr}});
    if (due % 3 == 0) turn.receipts.push_back({queue, {1}, 1, {}});
    REQUIRE(write(*b.s, turn, own));
    confirmed = due;
  };
  replace_timer(1);
  {
    const std::jthread reader{[&](const std::stop_token& stop) {
      while (!stop.stop_requested()) {
        const std::int64_t least = confirmed;
        const auto found = b.s->timers_due(INT64_MAX, 2);
        if (!found || found->size() != 1 || found->front().due < least) ++wrong_count;
      }
    }};
    for (std::int64_t due = 2; due < 1000; ++due) replace_timer(due);
  }
  CHECK(wrong_count == 0);
}

TEST_CASE("a replica shows an actor's latest state before and after it is written", "[replicas]") {
  replica_bench b;
  for (std::uint64_t turn = 1; turn <= 3; ++turn) {
    b.carry_out(change_of(own, {}, turn_number(turn)));
    CHECK(b.s->read_state(path).value() == state_after(turn));
  }
  auto with_timer = turn_number(4);
  with_timer.timers.push_back({{path, "timer", 1, 0, nullptr}});
  b.carry_out(change_of(own, {}, with_timer));
  CHECK(b.s->read_state(path).value() == state_after(4));
  CHECK(b.s->has_timer(path, "timer").value());
  b.flush();
  CHECK(b.s->read_state(path).value() == state_after(4));
  b.crash();
  CHECK(b.s->read_state(path).value() == state_after(4));
  CHECK(b.verified().clean());
}

TEST_CASE("a flush writes only the last version of a state, a timer and an entry", "[replicas]") {
  replica_bench b;
  std::vector<std::shared_ptr<const atomic_writes>> turns;
  for (std::uint8_t number = 1; number <= 3; ++number) {
    auto turn = turn_number(number);
    turn.timers.push_back({{path, "timer", number, 0, nullptr}, number == 3});
    turn.entries.push_back({path, {"icolour", {std::byte{number}}}});
    if (number == 2) turn.uses.push_back({path, own, {99}});
    b.carry_out(change_of(own, {}, turn));
    turns.push_back(std::make_shared<const atomic_writes>(std::move(turn)));
  }
  const replaced_records replaced{turns};
  for (const auto& turn : turns) {
    CHECK(replaced.contains(turn->states.front()) == (turn == turns.front()));
    CHECK(replaced.contains(turn->timers.front()) == (turn != turns.back()));
    CHECK(replaced.contains(turn->entries.front()) == (turn != turns.back()));
  }
  b.flush();
  auto expected = state_after(3);
  expected.used = {99};
  CHECK(b.s->read_state(path).value() == expected);
  CHECK_FALSE(b.s->has_timer(path, "timer").value());
  CHECK(b.s->read_entries({path}).value() == std::vector<actor_entry>{{"icolour", {std::byte{3}}}});
  CHECK(b.verified().clean());
}

TEST_CASE("an actor that one flush removes and creates again stays in its group", "[replicas]") {
  replica_bench b, direct;
  auto removal = turn_number(1), again = turn_number(1);
  removal.states.front().forget = true;
  again.states.front().now.mailbox = {9};
  for (const auto& turn : {turn_number(1), removal, again}) {
    b.carry_out(change_of(own, {}, turn));
    direct.carry_out(change_of(own, {}, turn));
    direct.flush();
  }
  CHECK(b.digest() == direct.digest());
  CHECK(b.s->read_state(path).value() == again.states.front().now);
  CHECK(b.verified().clean());
}

TEST_CASE("a change with the turns of many runs has one segment", "[replicas]") {
  auto turn = turn_number(128);
  turn.timers.push_back({{path, "timer", 1, 0, message_of("due")}});
  turn.entries.push_back({path, {"icolour", {std::byte{1}}}});
  turn.transfers.push_back({own, {2}, message_of("next")});
  auto batch = erasure_of(1, 1);
  const std::vector<mailbox_write> writes(20, {own, &batch, &turn});
  // A message of Cap'n Proto begins with the number of its further segments.
  CHECK(encoded({.mailboxes = writes}).starts_with(std::string(4, '\0')));
}

TEST_CASE("a replica shows a large turn once it is written", "[replicas]") {
  replica_bench b;
  b.carry_out(change_of(own, {}, turn_number(1)));
  const auto serial = b.carry_out(change_of(own, {}, turn_number(40'000)));
  CHECK(b.s->read_state(path).value() == state_after(1));
  CHECK(b.writer().has_turns_up_to(b.group, serial));
  b.flush();
  CHECK(b.s->read_state(path).value() == state_after(40'000));
}

TEST_CASE("a replica shows no unwritten turn of a group that was erased", "[replicas]") {
  replica_bench b;
  b.carry_out(change_of(own, {}, turn_number(1)));
  auto other = turn_number(1);
  other.states.front().now.path = "/actors/other/1";
  other.states.front().now.mailbox = {9};
  REQUIRE(b.writer().carry_out({8}, 1, change_of({9}, {}, other), 0));
  REQUIRE(b.writer().erase(b.group));
  CHECK(b.s->actor_paths("/actors/", "", 10).value() == strings{"/actors/other/1"});
}

TEST_CASE("a reader jumps over a cleared map that the tables of a replica still have", "[replicas]") {
  replica_bench b;
  auto turn = turn_number(1);
  for (int number = 0; number < 3000; ++number)
    turn.entries.push_back({path, {"mb\xff" + std::to_string(number)}});
  for (const auto* const key : {"ma", "mc"}) turn.entries.push_back({path, {key}});
  b.carry_out(change_of(own, {}, turn));
  b.flush();
  turn.entries = {{path, {"mb\xff"}, entry_write::action::erase_prefix},
                  {path,
                   {"mb\xff"
                    "7"}}};
  b.carry_out(change_of(own, {}, turn));
  using entries = std::vector<actor_entry>;
  CHECK(b.s->read_entries({path}).value() == entries{{"ma"},
                                                     {"mb\xff"
                                                      "7"},
                                                     {"mc"}});
  CHECK(b.s->read_entries({path, "m", "mb", 2}).value() == entries{{"mb\xff"
                                                                    "7"},
                                                                   {"mc"}});
  CHECK_FALSE(b.writer().has_many_turns());
}

TEST_CASE("a reader sees each applied turn whole while a replica is written", "[replicas]") {
  replica_bench b;
  std::atomic<std::int64_t> applied{0}, wrong_count{0};
  const auto replace_timer = [&](std::int64_t due) {
    atomic_writes turn;
    turn.timers.push_back({{path, std::to_string(due - 1), 0, 0, nullptr}, true});
    turn.timers.push_back({{path, std::to_string(due), due, 0, nullptr}});
    b.carry_out(change_of(own, {}, turn));
    applied = due;
  };
  replace_timer(1);
  {
    const std::jthread committer{[&](const std::stop_token& stop) {
      while (!stop.stop_requested()) wrong_count += b.writer().flush().has_value() ? 0 : 1;
    }};
    const std::jthread reader{[&](const std::stop_token& stop) {
      while (!stop.stop_requested()) {
        const std::int64_t least = applied;
        const auto found = b.s->timers_due(INT64_MAX, 2);
        if (!found || found->size() != 1 || found->front().due < least) ++wrong_count;
      }
    }};
    for (std::int64_t due = 2; due < 5000; ++due) replace_timer(due);
  }
  CHECK(wrong_count == 0);
}

TEST_CASE("a flush keeps a turn that comes meanwhile", "[replicas]") {
  unwritten_group group;
  const auto add = [&group](std::uint64_t turn) {
    group.add(turn, turn, decode_change(change_of(own, {}, turn_number(turn)), 0).value());
  };
  for (std::uint64_t turn = 1; turn <= 3; ++turn) add(turn);
  const auto written = group.extract({7}, UINT64_MAX);
  add(4);
  group.on_written(written);
  CHECK_FALSE(group.has_turns_up_to(3));
  REQUIRE(group.turns().size() == 1);
  CHECK(group.turns().front().writes->states.front().now == state_after(4));
  group.on_written(group.extract({7}, UINT64_MAX));
  CHECK(group.size() == 0);
}

}  // namespace logged_turns_test
