#include "mailbox/kafka/log_change.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/queue/stream_gap.hpp"
#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

#include <random>

namespace posthorn::kafka::log_tests {

using keyed = std::pair<std::string, std::optional<std::string>>;

envelope_ptr batch_with(const std::vector<keyed>& all, batch_header header = {}) {
  std::string records;
  for (const auto& [key, value] : all) {
    header.last_offset_delta = header.count++;
    append_record(records, header.last_offset_delta, 0, key,
                  value ? nullable_bytes{*value} : nullable_bytes{});
  }
  return make_batch(header, records);
}

// A log with a store in memory.
struct stored_log {
  partition_log log;
  topic_settings settings;
  std::int64_t now = 0, closed_below = 0;
  partition_records records;
  std::map<segment_name, std::vector<log_batch>> files;
  std::set<segment_name> dropped;
  std::shared_ptr<key_ring> keys = test_key_ring({});

  [[nodiscard]] log_batch decrypted(log_batch batch) const {
    batch.bytes = decrypt_record_batch(batch.bytes->body(), *keys).value();
    return batch;
  }

  template <class Fill>
  void write(const Fill& fill) {
    log_change change{log, settings, now, closed_below, keys->current("/")};
    fill(change);
    for (const auto& one : change.write().appends) {
      REQUIRE_FALSE(dropped.contains(one.segment));
      REQUIRE(is_encrypted_batch(one.batch.bytes->body()) == keys->has_keys());
      files[one.segment].push_back(one.batch);
    }
    for (const auto& name : change.write().dropped) {
      REQUIRE(files.erase(name) == 1);
      dropped.insert(name);
    }
    for (const auto& [key, value] : change.records()) {
      records[key] = value;
      if (value.empty()) records.erase(key);
    }
    log.apply(change);
  }

  void restart() {
    std::vector<segment_summary> all;
    for (const auto& [name, batches] : files) {
      all.push_back({name});
      for (const auto& batch : batches) all.back().add(batch);
    }
    const auto before = std::exchange(log, partition_log::read(records, all).value());
    REQUIRE((log.segments() == before.segments() && log.state() == before.state() &&
             log.size() == before.size()));
  }

  append_outcome produce(std::int64_t producer, std::int32_t first, std::int16_t epoch = 0) {
    append_outcome out;
    const batch_header header{.producer = producer, .producer_epoch = epoch, .base_sequence = first};
    write([&](log_change& change) {
      change.forget_producers();
      out = change.append(batch_with({{"a", "1"}, {"b", "2"}}, header));
    });
    return out;
  }

  // Returns true when the compaction is finished. Each step reads one batch.
  bool step(compaction& running) {
    const auto read = [&](const segment_read& wanted) -> result<std::vector<log_batch>> {
      for (const auto& batch : files.at(wanted.segment)) {
        if (batch.next_offset > wanted.offset) return std::vector{decrypted(batch)};
      }
      return std::vector<log_batch>{};
    };
    const auto made = running.step(read, [this] { return keys->current("/"); });
    write([&](log_change& change) { change.add(made.value()); });
    return made->finished.has_value();
  }

  std::map<std::int64_t, keyed> content() const {
    std::map<std::int64_t, keyed> out;
    for (const auto& [base, segment] : log.segments()) {
      for (const auto& batch : files.at(segment.name)) {
        auto reader = record_reader::open(decrypted(batch).bytes).value();
        while (const auto one = reader.next())
          out[batch.offset + one->offset_delta] = keyed{*one->key, one->value};
      }
    }
    return out;
  }
};

// Returns each living key with the offset of its value.
std::map<std::string, std::int64_t> living_keys(const std::map<std::int64_t, keyed>& content) {
  std::map<std::string, std::int64_t> out;
  for (const auto& [offset, one] : content) {
    out[one.first] = offset;
    if (!one.second) out.erase(one.first);
  }
  return out;
}

TEST_CASE("a partition recognizes the last five batches of a producer, gaps and old epochs") {
  stored_log s;
  for (int first = 0; first < 12; first += 2) CHECK(s.produce(7, first).offset == first);
  s.restart();
  for (int first = 2; first < 12; first += 2) CHECK(s.produce(7, first).offset == first);
  for (const int wrong : {0, 11, 14}) CHECK(s.produce(7, wrong).error == error_code::out_of_order_sequence);
  CHECK(s.produce(7, 12, 1).error == error_code::out_of_order_sequence);
  CHECK(s.produce(7, 0, 1).offset == 12);
  CHECK(s.produce(7, 12, 0).error == error_code::invalid_producer_epoch);
}

TEST_CASE("a forgotten producer continues, and its sequence wraps [kafka 10]") {
  stored_log s;
  s.produce(0, 0);
  SECTION("after a day") { s.now += log_change::producer_lifetime; }
  SECTION("as the oldest of too many") {
    for (std::size_t other = 1; other <= log_change::producers_max; ++other)
      s.produce(static_cast<std::int64_t>(other), 0);
  }
  s.produce(-1, -1);
  CHECK_FALSE(s.records.contains("producer/0"));
  s.restart();
  ++s.now;
  CHECK(s.produce(0, INT32_MAX).error == error_code::none);
  CHECK(s.produce(0, 0).error == error_code::out_of_order_sequence);
  CHECK(s.produce(0, 1).error == error_code::none);
}

TEST_CASE("only a stream gap begins a leader epoch") {
  stored_log s;
  const auto start_with = [&](sequence used) {
    s.write([&](log_change& change) { change.follow_gap(used, 600'000); });
    s.restart();
    s.produce(-1, -1);
    return s.log.state().epoch();
  };
  const auto gap = end_of_stream_gap({5}, 600'000);
  CHECK(start_with({5}) == 0);
  CHECK(start_with(gap) == 10);
  CHECK(start_with({gap.value + 9}) == 10);
  CHECK(start_with(end_of_stream_gap(gap, 600'000)) == 11);
  using epoch_end = std::pair<std::int32_t, std::int64_t>;
  CHECK(s.log.end_of_epoch(9) == epoch_end{0, 2});
  CHECK(s.log.end_of_epoch(10) == epoch_end{10, 6});
  CHECK(s.log.end_of_epoch(11) == epoch_end{11, 8});
  CHECK(s.log.end_of_epoch(12) == epoch_end{-1, -1});
}

TEST_CASE("compaction keeps last values and offsets through crashes at any step [kafka 17]") {
  for (unsigned seed = 0; seed < 30; ++seed) {
    CAPTURE(seed);
    std::mt19937 dice{seed};
    stored_log s;
    s.settings = {.deletes = false,
                  .compacts = true,
                  .segment_ms = 20,
                  .segment_bytes = 400,
                  .delete_retention_ms = 30,
                  .min_cleanable_dirty_ratio = 0};
    const auto plan = [&] {
      s.write([](log_change& change) { change.drop_unfinished_segment(); });
      return compaction::plan(s.log, s.settings, s.now, INT64_MAX, 3 + seed % 12);
    };
    std::map<std::int64_t, keyed> written;
    std::optional<compaction> running;
    for (s.now = 0; s.now < 300; ++s.now) {
      if (seed % 2 == 1 && s.now == 150) s.keys = test_key_ring({"/"});
      s.closed_below = running ? running->closed_below() : 0;
      if (const auto action = dice() % 30; action < 4) {
        std::vector<keyed> some(1 + dice() % 4);
        for (auto& one : some) {
          one.first = std::to_string(dice() % 10);
          if (dice() % 3 != 0) one.second = std::to_string(written.size());
          written.emplace(std::ssize(written), one);
        }
        s.write([&](log_change& change) {
          (void)change.append(batch_with(some, {.attributes = static_cast<std::uint16_t>(seed % 5)}));
        });
      } else if (action == 4) {
        running.reset();
        s.restart();
      } else if (!running) {
        running = plan();
      } else if (s.step(*running)) {
        running.reset();
      }
      const auto content = s.content();
      REQUIRE(std::includes(written.begin(), written.end(), content.begin(), content.end()));
      REQUIRE((living_keys(content) == living_keys(written)));
      REQUIRE(s.log.end() == std::ssize(written));
    }
    for (s.now += 100; (running = plan()); s.now += 100) {
      REQUIRE(s.now < 100'000);
      while (!s.step(*running)) {
      }
    }
    CHECK(s.content().size() == living_keys(written).size());
  }
}

}  // namespace posthorn::kafka::log_tests
