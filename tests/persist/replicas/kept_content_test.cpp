#include "persist/replicas/kept_content.hpp"

#include "tests/persist/replica_bench.hpp"
#include "tests/persist/stored_stream.hpp"

#include <catch2/catch_get_random_seed.hpp>

#include <random>

namespace kept_content_test {

using namespace posthorn;

namespace {

constexpr group_id group = replica_bench::group;
constexpr mailbox_id stream{1}, partition{2};
constexpr std::size_t body_size = 20'000, stored_batch_size = body_size + kafka::log_batch_overhead;

// Appends the batches `first` to `last`, counted from 0, to a segment.
change_ptr batches_of(kafka::segment_name name, std::uint64_t first, std::uint64_t last, char fill = '.',
                      mailbox_id id = partition) {
  atomic_writes with;
  with.logs.push_back({id});
  for (auto index = first; index <= last; ++index) {
    const auto offset = name.base + static_cast<std::int64_t>(index);
    with.logs.back().appends.push_back({name,
                                        index * stored_batch_size,
                                        {.offset = offset,
                                         .next_offset = offset + 1,
                                         .arrived_at = 1,
                                         .bytes = message_of(std::string(body_size, fill))}});
  }
  return change_of(id, {}, with);
}

change_ptr drop_of(kafka::segment_name name, mailbox_id id = partition) {
  atomic_writes with;
  with.logs.push_back({id, {}, {name}});
  return change_of(id, {}, with);
}

struct two_replicas {
  two_replicas() {
    define_stream(*source.s, stream);
    define_stream(*copy.s, stream);
  }

  void give_both(const change_ptr& change) {
    source.carry_out(change);
    copy.carry_out(change);
    copy.flush();
  }
  [[nodiscard]] group_slice slice(std::string_view name, std::size_t size_max, std::string_view kept) const {
    return read_group_slice(source.writer().snapshot().value(), group, name, size_max, source.clock_ahead,
                            kept)
        .value();
  }
  // Returns how many bodies the slices contained.
  std::size_t transfer(std::string_view kept) {
    source.flush();
    std::size_t size = 0;
    group_slice last;
    do {
      last = slice(last.next, 5 * body_size, kept);
      REQUIRE(copy.take(last));
      size += last.data.size();
    } while (!last.next.empty());
    REQUIRE(copy.writer().end_copy(group, copy.index = source.index));
    REQUIRE(copy.digest() == source.digest());
    return size / body_size;
  }
  std::size_t catch_up(const segment_audit* audit = nullptr) {
    copy.flush();
    return transfer(copy.writer().begin_copy(group, audit).value());
  }

  replica_bench source{4000}, copy{-9000};
};

// One stream and one partition, which is sometimes deleted and created again.
class random_logs : public two_replicas {
public:
  explicit random_logs(std::uint32_t seed) : random_{seed} {}

  std::uint64_t below(std::uint64_t end) { return random_() % end; }

  void let_source_work(std::uint64_t count) {
    for (; count != 0; --count) log_.push_back(below(2) == 0 ? stream_change() : partition_change());
    feed(source, log_.size());
  }
  void feed(replica_bench& to, std::uint64_t end) {
    while (to.index < end) {
      const auto serial = to.carry_out(log_[to.index]);
      if (below(3) == 0) to.flush({.due = serial - std::min(serial, below(4))});
    }
  }
  // Returns false if the receiver has crashed.
  bool try_copy() {
    const auto kept = copy.writer().begin_copy(group).value();
    copy.index = source.writer().stored_index(group);
    group_slice last;
    do {
      last = slice(last.next, below(8 * body_size), kept);
      let_source_work(below(2));
      REQUIRE(copy.take(last));
      feed(copy, std::min(copy.index + below(4), source.writer().stored_index(group)));
      if (below(25) == 0) {
        copy.crash();
        return false;
      }
    } while (!last.next.empty());
    REQUIRE(copy.writer().end_copy(group, copy.index));
    return true;
  }

private:
  change_ptr stream_change() {
    if (below(12) == 0) return change_of(stream, erasure_of(1, 1 + below(used_ / 2 + 1)));
    if (below(20) == 0) return change_of(stream, erasure_of(used_ / 3 * 2, used_ / 3 * 2));
    if (reserved_ != 0 && below(4) == 0) {
      const auto late = std::exchange(reserved_, 0);
      return change_of(stream, stream_appends(late, late, body_size));
    }
    if (below(4) == 0) reserved_ = ++used_;
    const auto first = used_ + 1;
    used_ += 1 + below(4);
    return change_of(stream, stream_appends(first, used_, body_size));
  }

  change_ptr partition_change() {
    if (below(60) == 0) {
      counts_.clear();
      return change_of({}, {}, {}, {mailbox_id{partition_.value++}});
    }
    if (counts_.empty() || below(4) == 0) {
      const kafka::segment_name name{static_cast<std::int64_t>(below(6)), log_.size()};
      counts_[name] = 2;
      return batches_of(name, 0, 1, '.', partition_);
    }
    const auto chosen = std::next(counts_.begin(), static_cast<std::ptrdiff_t>(below(counts_.size())));
    if (below(5) == 0) return drop_of(counts_.extract(chosen).key(), partition_);
    const auto first = chosen->second;
    chosen->second += 1 + below(4);
    return batches_of(chosen->first, first, chosen->second - 1, '.', partition_);
  }

  std::mt19937 random_;
  std::vector<change_ptr> log_;
  std::uint64_t used_ = 0, reserved_ = 0;
  mailbox_id partition_ = partition;
  std::map<kafka::segment_name, std::uint64_t> counts_;
};

}  // namespace

TEST_CASE("a copy over kept streams and segments equals its source, through changes and crashes",
          "[persist]") {
  for (std::uint32_t n = 0; n < 4; ++n) {
    CAPTURE(Catch::getSeed() + n);
    random_logs both{Catch::getSeed() + n};
    for (int round = 0; round < 4; ++round) {
      do {
        both.let_source_work(8);
      } while (!both.try_copy());
      both.copy.crash();
      both.feed(both.copy, both.source.index);
      REQUIRE(both.copy.digest() == both.source.digest());
      // The receiver's tables may now get ahead of the source's.
      both.let_source_work(10);
      both.feed(both.copy, both.source.index);
    }
  }
}

TEST_CASE("a copy of a stream sends only the messages that the receiver lacks", "[persist]") {
  two_replicas both;
  both.give_both(change_of(stream, stream_appends(1, 20, body_size)));
  both.give_both(change_of(stream, stream_appends(22, 40, body_size)));
  both.source.carry_out(change_of(stream, stream_appends(21, 21, body_size)));
  both.source.carry_out(change_of(stream, stream_appends(41, 45, body_size)));
  SECTION("from this version") { CHECK(both.catch_up() == 6); }
  SECTION("an older leader sends all") {
    REQUIRE_FALSE(both.copy.writer().begin_copy(group).value().empty());
    CHECK(both.transfer({}) == 45);
  }
  SECTION("a damaged replica keeps none") {
    both.copy.writer().scrub().note(group, corrupted("a message is damaged"));
    CHECK(both.catch_up() == 45);
  }
  SECTION("a run that ends with another message is replaced") {
    both.copy.carry_out(change_of(stream, stream_appends(41, 41, body_size, 'x')));
    CHECK(both.catch_up() == 25);
  }
  CHECK(both.copy.verified().clean());
}

TEST_CASE("a copy of a partition sends only the batches that differ", "[persist]") {
  two_replicas both;
  for (const std::int64_t base : {0, 10, 20}) both.give_both(batches_of({base}, 0, 9));
  both.give_both(batches_of({30}, 0, 4));
  SECTION("after appends, retention and compaction") {
    for (const auto& change :
         {batches_of({30}, 5, 7), drop_of({0}), batches_of({20, 1}, 0, 1), drop_of({20})})
      both.source.carry_out(change);
    CHECK(both.catch_up() == 5);
  }
  SECTION("a segment with other bytes changes the digest, and is replaced") {
    both.source.carry_out(batches_of({30}, 5, 5));
    both.copy.carry_out(batches_of({30}, 5, 5, 'x'));
    CHECK(both.copy.digest() != both.source.digest());
    both.source.carry_out(batches_of({30}, 6, 6));
    CHECK(both.catch_up() == 7);
  }
  SECTION("damaged and missing files are found, and fetched again") {
    const auto& directory = both.copy.directory.path();
    std::fstream{segment_path(directory, {partition, {10}})}.seekp(3 * body_size).put('x');
    REQUIRE(std::filesystem::remove(segment_path(directory, {partition, {30}})));
    both.copy.writer().scrub().check_groups();
    CHECK(both.copy.writer().scrub().damaged_groups().empty());  // A start reads no segment.
    both.copy.writer().scrub().note(group, both.copy.reads().digest(group).error());
    REQUIRE(both.copy.writer().scrub().damaged_groups().contains(group));
    segment_audit audit;
    while (audit.step(both.copy.writer().snapshot().value(), group)) {
    }
    CHECK(both.catch_up(&audit) == 15);
    CHECK(both.copy.writer().scrub().damaged_groups().empty());
  }
  SECTION("a deleted partition leaves no segment") {
    both.source.carry_out(change_of({}, {}, {}, {partition}));
    CHECK(both.catch_up() == 0);
    CHECK(both.copy.writer().snapshot().value().segments().partitions().value().empty());
  }
}

TEST_CASE("a leader reaches the end of a copy whatever the receiver claims to have kept", "[persist]") {
  two_replicas both;
  both.give_both(change_of(stream, stream_appends(1, 5, body_size)));
  both.give_both(batches_of({0}, 0, 4));
  both.source.flush();
  const auto valid = both.copy.writer().begin_copy(group).value();
  REQUIRE_FALSE(valid.empty());
  for (std::size_t index = 0; index < valid.size(); ++index) {
    auto low = valid, high = valid;
    low[index] = '\0';
    high[index] = '\xff';
    for (const auto& kept : {low, high, valid.substr(0, index)}) {
      auto last = both.slice({}, SIZE_MAX, kept);
      for (int count = 0; count < 3 && !last.next.empty(); ++count)
        last = both.slice(last.next, SIZE_MAX, kept);
      REQUIRE(last.next.empty());
    }
  }
}

}  // namespace kept_content_test
