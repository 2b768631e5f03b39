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
    REQUIRE((log.stable() == before.stable() && log.aborted(0, INT64_MAX) == before.aborted(0, INT64_MAX)));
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

  append_outcome send(producer_identity from, std::int32_t first, const keyed& record = {"a", "1"}) {
    append_outcome out;
    const batch_header header{.attributes = batch_header::transactional,
                              .producer = from.id,
                              .producer_epoch = from.epoch,
                              .base_sequence = first};
    write([&](log_change& change) { out = change.append(batch_with({record}, header)); });
    return out;
  }

  step_result take(const step_request& request) {
    step_reply out;
    write([&](log_change& change) { out = change.take(request, now); });
    return out.result;
  }

  void clean() {
    write([](log_change& change) { change.retain(INT64_MAX); });
    write([](log_change& change) {
      change.forget_producers();
      change.forget_transactions();
    });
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

  // Returns the committed records.
  std::map<std::int64_t, keyed> content() const {
    std::map<std::int64_t, keyed> out;
    for (const auto& [base, segment] : log.segments()) {
      for (const auto& batch : files.at(segment.name)) {
        const auto plain = decrypted(batch);
        if (batch.offset >= log.stable() ||
            is_hidden_batch(plain, log.aborted(batch.offset, batch.next_offset)))
          continue;
        auto reader = record_reader::open(plain.bytes).value();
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

constexpr auto opening = transaction_step::open, checking = transaction_step::check,
               committing = transaction_step::commit, aborting = transaction_step::abort;
constexpr producer_identity writer{7, 0}, successor{7, 1};

TEST_CASE("a partition accepts transactional batches only within a transaction of their epoch") {
  stored_log s;
  CHECK(s.send(writer, 0).error == error_code::invalid_txn_state);
  s.take({opening, writer, 1});
  CHECK(s.produce(writer.id, 0).error == error_code::invalid_txn_state);
  CHECK(s.send(successor, 0).error == error_code::invalid_txn_state);
  CHECK(s.send(writer, 0).offset == 0);
  s.take({committing, writer, 1});
  CHECK(s.send(writer, 0).offset == 0);
  CHECK(s.send(writer, 1).error == error_code::invalid_txn_state);
  s.take({opening, writer, 2});
  CHECK(s.send(writer, 1).offset == 2);
  CHECK(s.log.describe_producers().at(0).first_offset == 2);
  s.take({aborting, successor, 2});
  s.restart();
  CHECK(s.send(writer, 2).error == error_code::invalid_producer_epoch);
  CHECK((s.log.aborted(0, 4) == std::vector{aborted_range{writer.id, 2, 3}}));
  CHECK(s.log.aborted(0, 2).empty());
}

TEST_CASE("late and repeated steps do not touch another transaction") {
  stored_log s;
  s.take({aborting, writer, 1});
  CHECK(s.take({opening, writer, 1}) == step_result::done);
  CHECK(s.log.transactions().open().empty());
  s.take({opening, writer, 3});
  s.send(writer, 0);
  CHECK(s.take({aborting, writer, 1}) == step_result::done);
  CHECK(s.take({aborting, writer, 2}) == step_result::done);
  CHECK(s.take({opening, writer, 3}) == step_result::done);
  CHECK(s.take({opening, writer, 4}) == step_result::wait);
  CHECK(s.take({committing, writer, 4}) == step_result::wait);
  CHECK(s.log.stable() == 0);
  for (int repeat = 0; repeat < 2; ++repeat) CHECK(s.take({committing, writer, 3}) == step_result::done);
  CHECK(s.log.stable() == 2);
  CHECK(s.take({checking, writer, 3}) == step_result::committed);
  CHECK(s.take({aborting, writer, 3}) == step_result::lost);
}

TEST_CASE("a transaction that may have lost records fails its check") {
  stored_log s;
  s.take({opening, writer, 1});
  CHECK(s.take({checking, writer, 1}) == step_result::done);
  CHECK(s.log.transactions().inquiries(0).empty());
  s.write([](log_change& change) { change.begin_epoch(600'000); });
  s.restart();
  CHECK(s.take({checking, writer, 1}) == step_result::lost);
  CHECK(s.log.transactions().inquiries(0).size() == 1);
  CHECK(s.send(writer, 0).error == error_code::invalid_txn_state);
  CHECK(s.take({.step = committing, .producer = writer, .serial = 1, .count = 1}) == step_result::lost);
  for (const std::int64_t start : {0, 500'000, 700'000}) {
    s.take({.step = opening, .producer = {start, 0}, .serial = 1, .began_at = start});
    CHECK(s.take({checking, {start, 0}, 1}) == (start == 500'000 ? step_result::lost : step_result::done));
  }
}

TEST_CASE("a partition limits its open transactions") {
  stored_log s;
  for (std::int64_t id = 0; std::cmp_less(id, log_change::open_transactions_max); ++id)
    REQUIRE(s.take({opening, {id, 0}, 1}) == step_result::done);
  const step_request one_more{opening, {INT64_MAX, 0}, 1};
  CHECK(s.take(one_more) == step_result::full);
  CHECK(s.take({aborting, writer, 1}) == step_result::done);
  CHECK(s.take(one_more) == step_result::done);
}

TEST_CASE("retention waits for an open transaction, and leaves no record of an ended one") {
  stored_log s;
  s.take({opening, writer, 1});
  s.send(writer, 0);
  s.now += 2 * s.settings.retention_ms;
  s.clean();
  CHECK(s.log.start() == 0);
  CHECK(s.send(writer, 0).offset == 0);
  s.take({aborting, writer, 1});
  s.now += 2 * s.settings.retention_ms;
  s.clean();
  CHECK(s.log.start() == 2);
  CHECK(s.records.size() == 1);
}

// It writes random transactions, and adds the records of those that commit to `committed`.
struct random_producer {
  producer_identity who;
  std::int64_t serial = 0;
  std::int32_t sent = 0;
  std::map<std::int64_t, keyed> pending{};

  void act(stored_log& s, std::mt19937& dice, std::map<std::int64_t, keyed>& committed) {
    if (pending.empty() || dice() % 2 == 0) {
      if (pending.empty()) s.take({opening, who, ++serial});
      const keyed record{std::to_string(dice() % 6), "value"};
      pending[s.send(who, sent++, record).offset] = record;
      return;
    }
    const bool commits = dice() % 2 == 0;
    s.take({commits ? committing : aborting, who, serial});
    if (commits) committed.merge(pending);
    pending.clear();
  }
};

TEST_CASE("no step of a compaction shows an aborted record, or lets it replace a committed one") {
  for (unsigned seed = 0; seed < 10; ++seed) {
    CAPTURE(seed);
    std::mt19937 dice{seed};
    stored_log s;
    s.settings = {.deletes = false, .compacts = true, .segment_bytes = 400, .min_cleanable_dirty_ratio = 0};
    if (seed % 2 == 1) s.keys = test_key_ring({"/"});
    std::vector<random_producer> producers{{.who = {1, 0}}, {.who = {2, 0}}};
    std::map<std::int64_t, keyed> committed;
    std::optional<compaction> running;
    for (s.now = 0; s.now < 400; ++s.now) {
      s.closed_below = running ? running->closed_below() : 0;
      if (const auto action = dice() % 60; action < 10) {
        producers[action % 2].act(s, dice, committed);
      } else if (action == 10) {
        running.reset();
        s.restart();
      } else if (!running) {
        s.clean();
        s.write([](log_change& change) { change.drop_unfinished_segment(); });
        running = compaction::plan(s.log, s.settings, s.now, INT64_MAX, 3 + seed);
      } else if (s.step(*running)) {
        running.reset();
      }
      const auto content = s.content();
      const std::map<std::int64_t, keyed> stable(committed.begin(), committed.lower_bound(s.log.stable()));
      REQUIRE(std::includes(stable.begin(), stable.end(), content.begin(), content.end()));
      REQUIRE((living_keys(content) == living_keys(stable)));
    }
    CHECK(s.log.intact_from() > 0);
  }
}

}  // namespace posthorn::kafka::log_tests
