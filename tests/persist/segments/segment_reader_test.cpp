#include "persist/segments/segment_reader.hpp"

#include "mailbox/kafka/record_batch.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "persist/replicas/partition_salvage.hpp"
#include "tests/base/test_keys.hpp"
#include "tests/persist/replica_bench.hpp"

#include <random>

namespace segment_reader_test {

using namespace posthorn;

constexpr mailbox_id partition_id{1};

// Decides positions as a partition does, and knows what every read has to return.
struct model_log {
  atomic_writes appending(std::size_t size, bool rolls = false) {
    if (rolls || segments.empty()) segments[{next_offset, 0}];
    auto& [name, all] = *segments.rbegin();
    const auto position = all.empty() ? 0 : all.back().position + kafka::stored_size(all.back().batch);
    const auto timestamp = next_offset + static_cast<std::int64_t>(random() % 40);
    all.push_back({name,
                   position,
                   {next_offset, next_offset + 2, next_offset / 7, timestamp, 5, size % 2 == 0,
                    kafka::make_batch({}, std::string(size, static_cast<char>(random())))}});
    next_offset += 3;  // Compaction leaves such holes.
    atomic_writes out;
    out.logs.push_back({partition_id, {all.back()}});
    out.records.push_back({partition_id, "end", std::to_string(next_offset)});
    return out;
  }

  atomic_writes dropping() {
    atomic_writes out;
    out.logs.push_back({partition_id, {}, {segments.extract(segments.begin()).key()}});
    return out;
  }

  atomic_writes any_write() {
    if (segments.size() > 2) return dropping();
    const auto size = random() % 3 == 0 ? random() % 200'000 : random() % 300;
    return appending(size, random() % 25 == 0);
  }

  void check_read(const store& s, mailbox_id id, const kafka::segment_read& request) const {
    const auto found = read_segment(s, id, request).value();
    std::size_t count = 0, size = 0;
    for (const auto& one : segments.at(request.segment)) {
      const auto& batch = one.batch;
      if (count == 0 && (batch.next_offset <= request.offset || batch.timestamp_max < request.timestamp ||
                         batch.arrived_at < request.arrived_at))
        continue;
      size += batch.bytes->body().size();
      if (one.position >= request.end || (count != 0 && size > request.size_max)) break;
      const auto fields = [](const kafka::log_batch& of) {
        return std::tuple{of.offset, of.next_offset,  of.arrived_at,     of.timestamp_max,
                          of.epoch,  of.is_from_node, body_of(*of.bytes)};
      };
      REQUIRE((fields(found.at(count++)) == fields(batch)));
    }
    REQUIRE(found.size() == count);
  }

  void check_store(const store& s, mailbox_id id = partition_id) {
    std::vector<kafka::segment_summary> summaries;
    for (const auto& [name, all] : segments) {
      auto& summary = summaries.emplace_back(kafka::segment_summary{name});
      for (const auto& one : all) summary.add(one.batch);
      const auto at = name.base + static_cast<std::int64_t>(random() % (3 * all.size() + 1));
      check_read(s, id, {.segment = name, .offset = at, .size_max = random() % 300'000});
      check_read(s, id, {.segment = name, .timestamp = at + 20});
      check_read(s, id,
                 {.segment = name, .arrived_at = at / 7, .end = all.back().position, .size_max = 1000});
    }
    REQUIRE(list_segments(s, id).value() == summaries);
    REQUIRE(read_mailbox_records(s, id).value().at("end") == std::to_string(next_offset));
  }

  std::mt19937 random{46};
  std::map<kafka::segment_name, std::vector<kafka::segment_append>> segments;
  std::int64_t next_offset = 0;
};

TEST_CASE("an unreplicated partition reads the same from the log, from its files and after a crash",
          "[persist][segments]") {
  constexpr std::uint64_t size_of_log = 1 << 20;
  const scratch_directory directory;
  auto s = open_store(directory, small_map, size_of_log);
  recover(*s);
  REQUIRE(write(*s, {a_queue(partition_id, "orders-0")}));
  model_log log;
  for (int step = 1; step <= 150; ++step) {
    const auto with = log.any_write();
    REQUIRE(write(*s, with));
    if (step % 13 == 0) REQUIRE(write(*s, with));
    if (step % 40 == 0) {
      CHECK(s->figures_of_log().commits > 20);
      s.reset();
      s = open_store(directory, small_map, size_of_log);
      recover(*s);
    }
    log.check_store(*s);
  }
  s.reset();
  CHECK(verify(directory.path()).value().clean());
}

TEST_CASE("a replica reads its changes at once, and any replay gives the same segments",
          "[persist][segments]") {
  replica_bench b;
  model_log log;
  std::vector<change_ptr> changes;
  for (int step = 1; step <= 150; ++step) {
    b.carry_out(changes.emplace_back(change_of(partition_id, {}, log.any_write())));
    if (step % 7 == 0) b.flush();
    if (step % 30 == 0) {
      b.crash();
      for (b.index = log.random() % b.index; b.index < changes.size();) b.carry_out(changes[b.index]);
    }
    log.check_store(*b.s);
  }
  b.flush();
  CHECK(b.writer().waiting_size() == 0);
  CHECK(b.verified().clean());
  CHECK(find_segment_files(b.directory.path()).value().size() == log.segments.size());
  b.crash();
  b.carry_out(change_of({}, {}, {}, {partition_id}));
  CHECK(list_segments(*b.s, partition_id).value().empty());
  b.flush();
  CHECK(b.verified().segments == 0);
  CHECK(std::filesystem::is_empty(b.directory.path() / partitions_folder));
}

TEST_CASE("a segment that is created again before its file was unlinked keeps that file",
          "[persist][segments]") {
  replica_bench b;
  model_log log;
  const auto first = log.appending(10);
  auto pin = pin_segments(b.directory.path());
  for (const auto& with : {first, model_log{log}.dropping(), first}) {
    b.carry_out(change_of(partition_id, {}, with));
    b.flush();
    b.s->files().unlink_dropped();
    CHECK(find_segment_files(b.directory.path()).value().size() == 1);
  }
  pin.value().close();
  b.crash();
  log.check_store(*b.s);
}

TEST_CASE("a salvaged partition has the tail of the Raft log, and shares no later batch",
          "[persist][segments]") {
  constexpr group_id new_group{8};
  constexpr mailbox_id successor{2};
  replica_bench b;
  model_log log;
  b.carry_out(change_of(partition_id, {}, log.appending(300'000)));
  b.flush();
  b.carry_out(change_of(partition_id, {}, log.appending(20)));
  auto old = log;
  auto last = log.appending(30);
  last.transfers.push_back({{9}, {1}, message_of("fed")});
  last.records.push_back({partition_id, "Feed", "ahead"});
  const std::array tail{change_of(partition_id, {}, last)};
  const auto rest = salvage_partition(*b.s, partition_id, new_group, successor, tail, 3).value();
  REQUIRE(b.writer().carry_out(new_group, 1, change_of(successor, {}, rest), 0));
  b.carry_out(change_of(partition_id, {}, old.appending(40)));
  b.flush();
  log.check_store(*b.s, successor);
  old.check_store(*b.s);
  CHECK_FALSE(read_mailbox_records(*b.s, successor).value().contains("Feed"));
  CHECK(b.verified().clean());
}

TEST_CASE("verify notices a missing index entry, another partition's file and a wrong CRC",
          "[persist][segments]") {
  replica_bench b;
  model_log log;
  auto other = model_log{}.appending(300'000);
  other.logs.front().partition = {2};
  other.logs.front().appends.front().batch.epoch = 6;
  b.carry_out(change_of(partition_id, {}, log.appending(300'000)));
  b.carry_out(change_of({2}, {}, other));
  b.flush();
  REQUIRE(b.verified().clean());
  SECTION("index") {
    const auto key = segment_key(partition_id, segment_row::index, {}) + std::string{as_text(id_key{2})};
    tamper(b.directory, "segments", key, std::nullopt);
  }
  SECTION("file") {
    std::filesystem::copy_file(segment_path(b.directory.path(), {{2}}),
                               segment_path(b.directory.path(), {partition_id}),
                               std::filesystem::copy_options::overwrite_existing);
  }
  SECTION("CRC") {
    b.crash();
    auto with = log.appending(1);
    with.logs.front().appends.front().batch.bytes = message_of(std::string(100, 'x'));
    b.carry_out(change_of(partition_id, {}, with));
    b.flush();
  }
  CHECK(b.verified().problem_count == 1);
}

TEST_CASE("an altered ciphertext marks a partition's replica as damaged, and an unknown key does not",
          "[persist][segments]") {
  replica_bench b;
  auto& keys = b.s->keys();
  REQUIRE(keys.set_masters(test_master_keys("a")));
  const auto key = keys.generate(keys.masters()->ids().front()).value();
  const auto leader = test_key_ring({});
  REQUIRE(leader->put("/", key));
  encryptor cipher{leader->current("/")};
  auto with = model_log{}.appending(10);
  auto& bytes = with.logs.front().appends.front().batch.bytes;
  bytes = message_of(std::string{as_text(kafka::encrypt_record_batch(*bytes, cipher)->body())} + 'x');
  b.carry_out(change_of(partition_id, {}, with));
  b.flush();

  CHECK(is_unknown_key(read_segment(*b.s, partition_id, {}).error()));
  CHECK(b.writer().scrub().damaged_groups().empty());
  REQUIRE(keys.put("/", key));
  CHECK(read_segment(*b.s, partition_id, {}).error().code == errc::corrupted);
  CHECK(b.writer().scrub().damaged_groups().size() == 1);
}

TEST_CASE("a start erases the segments and records of a partition that has no definition",
          "[persist][segments]") {
  replica_bench b;
  REQUIRE(write(*b.s, model_log{}.appending(10)));
  REQUIRE(b.s->has_segments());
  b.crash();
  CHECK_FALSE(b.s->has_segments());
  CHECK(read_mailbox_records(*b.s, partition_id).value().empty());
  CHECK(find_segment_files(b.directory.path()).value().empty());
}

}  // namespace segment_reader_test
