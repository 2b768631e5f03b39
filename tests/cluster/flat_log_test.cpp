#include "cluster/consensus/flat_log.hpp"

#include "cluster/consensus/log_thread.hpp"
#include "cluster/consensus/schema_group.hpp"
#include "cluster/simulator/folder.hpp"
#include "tests/cluster/printed_errors.hpp"

#include <catch2/catch_test_macros.hpp>

#include <future>

namespace posthorn::cluster::simulated {
namespace {

group_write entry_write(std::uint64_t index, std::string data = "entry", std::uint64_t group = 0) {
  return {.group = {group},
          .marks = {.term = 1},
          .first = index,
          .entries = {std::make_shared<const group_entry>(group_entry{1, std::move(data)})}};
}

group_write snapshot_write(std::uint64_t index, std::uint64_t group = 0) {
  return {
      .group = {group},
      .marks = {.term = 1},
      .snapshot = std::make_shared<const group_snapshot>(group_snapshot{index, 1, {{{1}, true}}, "value"})};
}

// A file holds eight small writes, of which the first file's first is empty.
struct small_log {
  folder disk;
  flat_log log{disk, 7, 4096};

  explicit small_log(std::uint64_t entry_count) {
    REQUIRE(log.create());
    for (std::uint64_t index = 1; index <= entry_count; ++index) log.append({entry_write(index)}).value();
  }
  result<group_states> reopen() {
    disk.power_lasts.reset();
    log = {disk, 7, 4096};
    return log.recover();
  }
  group_state state(std::uint64_t group = 0) { return reopen().value().at({group}); }
  bool is_damaged() {
    const auto opened = reopen();
    return !opened && opened.error().code == errc::corrupted;
  }
};

}  // namespace

TEST_CASE("the writes of several groups share one sync, and a later entry replaces the end", "[flat_log]") {
  small_log at{3};
  REQUIRE(at.log.append({entry_write(2, "new"), entry_write(1, "other", 5)}));
  CHECK(at.disk.overwritten_count == 4);
  REQUIRE(at.state().entries.size() == 2);
  CHECK(at.state().entries[1]->data == "new");
  CHECK(at.state(5).entries.at(0)->data == "other");
}

TEST_CASE("a torn write is the end of the log, which goes on from there", "[flat_log]") {
  std::size_t torn_count = 0;
  for (std::uint64_t seed = 0; seed < 100; ++seed) {
    const auto before = 1 + seed % 20;
    small_log at{before};
    at.disk.chance = {seed};
    at.disk.power_lasts = 0;
    REQUIRE(!at.log.append({entry_write(before + 1, std::string(seed * 60, 'x')), entry_write(before + 2)}));
    const auto count = at.state().entries.size();
    REQUIRE((count == before || count == before + 2));
    if (count == before) ++torn_count;
    REQUIRE(at.log.append({entry_write(count + 1)}));
    REQUIRE(at.state().entries.size() == count + 1);
  }
  CHECK(torn_count > 50);
}

TEST_CASE("damage with a later write behind it is no end of the log", "[flat_log]") {
  for (std::size_t write = 0; write <= 20; ++write) {
    for (const std::size_t octet : {0U, 17U, 50U}) {
      small_log at{20};
      at.disk.files.at("log-" + std::to_string(write / 8))[write % 8 * log_sector_size + octet] ^= 1;
      CHECK(at.is_damaged() == (write < 20));
    }
  }
}

TEST_CASE("damage anywhere in the last write puts every group in doubt, and nothing else does",
          "[flat_log]") {
  // Files are used again, so old blocks of all sizes lie where the next write goes.
  small_log at{0};
  REQUIRE(at.log.append({entry_write(1, "quiet", 5), snapshot_write(1, 5)}));
  dice chance{3};
  for (std::uint64_t index = 1; index <= 120; ++index) {
    REQUIRE(at.log.append({entry_write(index * 2 - 1), snapshot_write(index * 2 - 1)}));
    const auto before = at.disk.files;
    const auto data = std::string(chance.below(1500), 'x') + "entry " + std::to_string(index) + '.';
    REQUIRE(at.log.append({entry_write(index * 2, data)}));
    for (const auto& [name, content] : at.disk.files) {
      const auto data_at = content.find(data);
      if (data_at == std::string::npos) continue;
      auto begin = data_at / log_sector_size * log_sector_size;
      while (!unseal(std::string_view{content}.substr(begin), 7)) begin -= log_sector_size;
      for (const auto damaged : {content.size(), begin, begin + 20, begin + 39, data_at}) {
        folder copy;
        copy.files = at.disk.files;
        copy.files.insert(before.begin(), before.end());
        if (damaged < content.size()) copy.files[name][damaged] ^= 4;
        const auto states = flat_log{copy, 7, 4096}.recover().value();
        CAPTURE(index, damaged);
        REQUIRE(states.at({}).marks.doubted_term == (damaged < content.size() ? 1 : 0));
        REQUIRE(states.at({5}).marks.doubted_term == states.at({}).marks.doubted_term);
      }
    }
    if (index % 25 == 0) REQUIRE(at.reopen().has_value());
  }
}

TEST_CASE("a doubt outlasts the write that replaces the damaged one, until its group ends it", "[flat_log]") {
  // The damaged write follows another one in its file, or begins a file.
  for (const std::size_t write : {3U, 8U}) {
    small_log at{write - 2};
    REQUIRE(at.log.append({entry_write(1, "quiet", 5)}));
    REQUIRE(at.log.append({entry_write(write - 1)}));
    at.disk.files.at("log-" + std::to_string(write / 8))[write % 8 * log_sector_size] ^= 1;
    REQUIRE(at.state().marks.doubted_term == 1);
    REQUIRE(at.log.append({entry_write(write - 1)}));
    CHECK(at.state().marks.doubted_term == 0);
    CHECK(at.state(5).marks.doubted_term == 1);
  }
}

TEST_CASE("a vote is never in the last write", "[flat_log]") {
  const auto disk = std::make_shared<folder>();
  const auto open = [&disk] { return cluster_directory::open(disk, {"mq", {1}, 2}, 8192); };
  REQUIRE(open().value()->write({.groups = {{.marks = {3, {42}}}}}));
  disk->files.at("log-0")[2 * log_sector_size + 50] ^= 1;
  CHECK(open().value()->take({}).marks.vote == store_id{42});
}

TEST_CASE("no two writes share a physical sector, also in a log that was begun with small ones",
          "[flat_log]") {
  constexpr std::size_t sector = 4096, file_size = 8 * sector;
  folder disk;
  flat_log older{disk, 7, file_size};
  REQUIRE(older.create());
  REQUIRE(older.append({entry_write(1)}));
  disk.sector = sector;
  flat_log log{disk, 7, file_size};
  REQUIRE(log.recover().has_value());
  for (std::uint64_t index = 2; index <= 4; ++index) REQUIRE(log.append({entry_write(index)}));
  disk.files.at("log-0").replace(3 * sector, sector, sector, 'x');
  CHECK(flat_log{disk, 7, file_size}.recover().value().at({}).entries.size() == 3);
}

TEST_CASE("a missing file and a damaged snapshot are noticed", "[flat_log]") {
  small_log at{20};
  REQUIRE(at.log.append({snapshot_write(2)}));
  REQUIRE(!at.is_damaged());
  SECTION("the oldest file") { at.disk.files.erase("log-0"); }
  SECTION("the snapshot's file") { at.disk.files.erase("snapshot-0-2"); }
  SECTION("the snapshot's content") { at.disk.files.at("snapshot-0-2")[0] ^= 1; }
  CHECK(at.is_damaged());
}

TEST_CASE("files are used again, and the vote of an idle group stays", "[flat_log]") {
  small_log at{0};
  REQUIRE(at.log.append({{.group = {5}, .marks = {3, {42}}}}));
  for (std::uint64_t index = 1; index <= 203; ++index) {
    REQUIRE(at.log.append({entry_write(index)}));
    if (index % 5 == 0) REQUIRE(at.log.append({snapshot_write(index)}));
    if (index % 7 == 0) REQUIRE(at.state().entries.size() == index % 5);
  }
  CHECK(at.disk.created_count <= 40 + 3);
  CHECK(at.disk.files.size() <= 1 + 3);
  CHECK(at.state().snapshot->index == 200);
  CHECK(at.state(5).marks.vote == store_id{42});
}

TEST_CASE("the entries of a quiet group are carried forward, and keep no file", "[flat_log]") {
  small_log at{1};
  for (std::uint64_t index = 1; index <= 40; ++index)
    REQUIRE(at.log.append({entry_write(index, "busy", 5), snapshot_write(index, 5)}));
  CHECK(at.disk.files.size() <= 1 + 3);
  CHECK(at.state().entries.size() == 1);
}

TEST_CASE("on a full disk the log uses the room that it has, and then waits", "[flat_log]") {
  small_log at{6};
  at.disk.is_full = true;
  REQUIRE(at.log.append({snapshot_write(3)}));
  std::uint64_t index = 7;
  while (index < 100 && at.log.append({entry_write(index)})) ++index;
  CHECK(index >= 15);
  CHECK(at.log.is_short());
  CHECK(at.log.append({entry_write(index)}).error().code == errc::overloaded);
  at.disk.is_full = false;
  REQUIRE(at.log.append({entry_write(index)}));
  CHECK(!at.log.is_short());
  CHECK(at.state().entries.size() == index);
}

TEST_CASE("the log's thread waits for room, and reports a broken disk", "[flat_log]") {
  const auto disk = std::make_shared<folder>();
  const auto directory = cluster_directory::open(disk, {"mq", {1}, 2}, 4096).value();
  disk->is_full = disk->copies_on_write = true;
  std::promise<bool> was_full;
  std::promise<std::string> fatal;
  log_thread thread{directory, [](const auto& work) { work(); },
                    [&disk](severity, const std::string&) { disk->is_full = false; },
                    [&fatal](const std::string& why) { fatal.set_value(why); }};
  thread.write({.groups = {entry_write(1)}}, [&was_full, &disk] { was_full.set_value(disk->is_full); });
  CHECK(!was_full.get_future().get());
  disk->power_lasts = 0;
  thread.write({.groups = {entry_write(2)}}, [] {});
  CHECK(fatal.get_future().get() == "no power");
}

TEST_CASE("a directory on disk keeps its id and its log, counts starts, and is private", "[flat_log]") {
  namespace fs = std::filesystem;
  const auto data = fs::temp_directory_path() / ("posthorn-log-" + std::to_string(draw_id()));
  fs::create_directory(data);
  const auto first = open_cluster_directory(data, "mq").value();
  CHECK(identity_of(*first).cluster == cluster_id{});
  auto standing = first->as_opened();
  standing.cluster = {9};
  CHECK(first->write(
      {standing, {entry_write(1), snapshot_write(1), entry_write(2, std::string(2'000'000, 'x'))}}));
  CHECK(folder_on_disk(data / "cluster")->overwrite("identity", 60, "torn"));

  const auto second = open_cluster_directory(data, "mq").value();
  CHECK(identity_of(*second).store == standing.store);
  CHECK(identity_of(*second).cluster == standing.cluster);
  CHECK(identity_of(*second).incarnation == 2);
  CHECK(second->take({}).entries.at(0)->data.size() == 2'000'000);
  for (const auto& file : fs::directory_iterator{data / "cluster"})
    CHECK(file.status().permissions() == (fs::perms::owner_read | fs::perms::owner_write));

  fs::remove(data / "cluster" / "identity");
  CHECK(open_cluster_directory(data, "mq").error().text.ends_with(start_empty_advice));
  fs::remove_all(data);
}

}  // namespace posthorn::cluster::simulated
