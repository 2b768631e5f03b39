#include "persist/tables/actor_encryption.hpp"

#include "base/key_ring.hpp"
#include "persist/lmdb/keys.hpp"
#include "tests/base/test_keys.hpp"
#include "tests/persist/scratch.hpp"

namespace actor_encryption_test {

using namespace posthorn;

namespace {

constexpr const char* path = "/actors/order/7";

std::vector<std::byte> value_of(std::string_view text) { return {as_key(text).begin(), as_key(text).end()}; }

atomic_writes marked_turn() {
  atomic_writes out;
  out.states.push_back({{path, {1}, {}, 0, 1, value_of("MARKER state"), 0, 0, {"MARKER question", ""}}});
  out.events.push_back({path, 1, value_of("MARKER event")});
  out.entries.push_back({path, {"mkey", value_of("MARKER entry")}});
  out.timers.push_back({{path, "due", 5, 0, message_of("MARKER timer")}});
  return out;
}

std::unique_ptr<store> store_with_keys(const scratch_directory& directory, std::shared_ptr<key_ring> keys) {
  store_settings settings{directory.path(), small_map, false};
  settings.keys = std::move(keys);
  auto opened = store::open(settings);
  REQUIRE(opened.has_value());
  recover(**opened);
  return std::move(*opened);
}

void write_reason(store& to, std::string reason) {
  const tree_event event{1, 0, path, "failed", std::move(reason)};
  REQUIRE(to.commit({.events = {&event, 1}}));
}

}  // namespace

TEST_CASE("a store with a key reads clear and encrypted turns alike", "[encryption]") {
  for (const int passes : {0, 1, 2}) {
    const scratch_directory directory;
    const auto s = store_with_keys(directory, test_key_ring({"/"}));
    const auto clear = marked_turn();
    auto turn = clear;
    for (int pass = 0; pass < passes; ++pass) encrypt_actor_data(s->keys(), turn);
    REQUIRE(write(*s, turn));
    CHECK((directory.content(commit_log::file_name).find("MARKER") != std::string::npos) == (passes == 0));
    CHECK(s->read_state(path).value() == clear.states[0].now);
    REQUIRE(s->empty_log());
    CHECK((directory.content().find("MARKER") != std::string::npos) == (passes == 0));
    CHECK(s->read_state(path).value() == clear.states[0].now);
    CHECK(s->read_history(path, 1, 9).value() == clear.events);
    CHECK(s->read_entries({path}).value() == std::vector{clear.entries[0].entry});
    CHECK(body_of(*s->timers_of(path, 9).value().at(0).message) == "MARKER timer");
  }
}

TEST_CASE("an actor's ciphertext that is altered, truncated or of another kind is damage", "[encryption]") {
  const scratch_directory directory;
  const auto s = store_with_keys(directory, test_key_ring({"/"}));
  auto turn = marked_turn();
  encrypt_actor_data(s->keys(), turn);
  turn.timers[0].timer.message = message_of(as_text(turn.events[0].bytes));
  turn.entries[0].entry.value = turn.events[0].bytes;
  turn.states[0].now.state.back() ^= std::byte{1};
  turn.events[0].bytes.resize(encrypted_value_prefix.size() + 1);
  REQUIRE(write(*s, turn));
  CHECK(s->read_state(path).error().code == errc::corrupted);
  CHECK(s->read_history(path, 1, 9).error().code == errc::corrupted);
  CHECK(s->read_entries({path}).error().code == errc::corrupted);
  CHECK(s->timers_of(path, 9).error().code == errc::corrupted);
}

TEST_CASE("without the key, an actor's mailbox is known and its state is not damaged", "[encryption]") {
  const scratch_directory directory;
  const auto s = store_with_keys(directory, nullptr);
  auto turn = marked_turn();
  encrypt_actor_data(*test_key_ring({"/"}), turn);
  REQUIRE(write(*s, turn));
  CHECK(is_unknown_key(s->read_state(path).error()));
  CHECK(s->read_stored_state(path).value().value().mailbox == mailbox_id{1});
}

TEST_CASE("an index pages through clear and hashed values in one order", "[encryption]") {
  const scratch_directory directory;
  const auto s = store_with_keys(directory, test_key_ring({"/"}));
  const auto hash = hashed_index_value(s->keys(), "k/a", "city", "Bern").value();
  CHECK(hash != hashed_index_value(s->keys(), "k/a", "birthplace", "Bern"));
  atomic_writes turn;
  for (const auto* one : {"k/a", "k/c"}) turn.entries.push_back({one, {"icity", value_of(hash)}});
  for (const auto* one : {"k/b", "k/d"}) turn.entries.push_back({one, {"icity", value_of("Bern")}});
  encrypt_actor_data(s->keys(), turn);
  REQUIRE(write(*s, turn));
  using paths = std::vector<std::string>;
  CHECK(s->select_actors({"k/", "", 3, "city", "Bern"}).value() == paths{"k/a", "k/b", "k/c"});
  CHECK(s->select_actors({"k/", "k/c", 3, "city", "Bern"}).value() == paths{"k/d"});
  CHECK(s->select_actors({"k/", "", 3, "city", "Basel"}).value().empty());
}

TEST_CASE("the reason of a supervision event is cut, and then encrypted", "[encryption]") {
  const scratch_directory directory;
  const auto s = store_with_keys(directory, test_key_ring({"/"}));
  const auto reason = "MARKER" + std::string(event_reason_size_max, '.');
  write_reason(*s, reason);
  CHECK(directory.content().find("MARKER") == std::string::npos);
  CHECK(s->read_events(1, 1).value().at(0).reason == reason.substr(0, event_reason_size_max));
}

TEST_CASE("a clear reason cannot pass for an encrypted one", "[encryption]") {
  const scratch_directory directory;
  const auto s = store_with_keys(directory, nullptr);
  write_reason(*s, std::string{encrypted_value_prefix} + "rest");
  CHECK(s->read_events(1, 1).value().at(0).reason.ends_with("rest"));
}

TEST_CASE("encryption does not count against the size limit of an actor's value", "[encryption]") {
  atomic_writes turn;
  auto& value = turn.events.emplace_back(actor_event{path, 1, {}}).bytes;
  value.resize(actor_value_size_max + encrypted_value_prefix.size() + cipher_overhead);
  CHECK(!check(turn));
  std::memcpy(value.data(), encrypted_value_prefix.data(), encrypted_value_prefix.size());
  CHECK(check(turn));
}

}  // namespace actor_encryption_test
