// Exchanges keep messages that wait in the store, and the keys of those that they have seen.
#include "persist/tables/seen_table.hpp"

#include "persist/tools/verify.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <vector>

namespace seen_table_test {

using namespace posthorn;

namespace {

constexpr mailbox_id exchange{7}, other{8};

exchange_definition a_stateful_exchange(mailbox_id id = exchange, bool durable = true) {
  field_table arguments;
  arguments.add("x-delayed-type", field_value::of_string("fanout"));
  std::string encoded;
  encode_table(arguments, encoded);
  return {"later", exchange_type::delayed, durable, false, false, encoded.substr(4), id};
}

void change(store& s, topology_change what) {
  const std::vector<topology_change> changes{std::move(what)};
  const std::vector<topology_write> writes{{"/", changes}};
  REQUIRE(s.commit({.topologies = writes}).has_value());
}

seen_write seen(mailbox_id of, std::uint64_t key, std::uint64_t order, bool forgotten = false) {
  return {of, {{key, ~key}, static_cast<std::int64_t>(order * 10), order, forgotten}};
}

// With a message that waits, if `waiting` is not 0.
void write(store& s, mailbox_id of, std::vector<seen_write> what, std::uint64_t waiting = 0,
           std::int64_t due = 0) {
  journal_batch batch;
  if (waiting != 0)
    batch.appends.push_back({{waiting}, make_envelope("later", "k", {}, true, {}), false, due});
  atomic_writes with;
  with.seen = std::move(what);
  const std::vector<mailbox_write> writes{{of, &batch, &with}};
  REQUIRE(s.commit({.mailboxes = writes}).has_value());
}

std::vector<std::uint64_t> orders(const recovered_exchange& kept) {
  std::vector<std::uint64_t> out;
  for (const auto& c : kept.seen) out.push_back(c.order);
  return out;
}

}  // namespace

TEST_CASE("what an exchange keeps is recovered with it", "[persist][seen]") {
  const scratch_directory directory;
  {
    auto s = open_store(directory);
    (void)s->recover();
    change(*s, exchange_added{a_stateful_exchange()});
    // The keys are in another order than the numbers.
    write(*s, exchange, {seen(exchange, 5, 1), seen(exchange, 3, 2), seen(exchange, 9, 3)}, 1, 5000);
    write(*s, exchange, {seen(exchange, 3, 2, true)}, 2, 4000);
  }
  auto s = open_store(directory);
  const auto found = s->recover().value();
  REQUIRE(found.vhosts.at("/").exchanges.size() == 1);
  CHECK(found.vhosts.at("/").exchanges[0].id == exchange);
  CHECK(found.last_mailbox == exchange);
  const auto& kept = found.stateful_exchanges.at(exchange);
  CHECK(kept.waiting == std::vector<delayed_id>{{5000, {1}}, {4000, {2}}});
  CHECK(orders(kept) == std::vector<std::uint64_t>{1, 3});
  CHECK(kept.seen[0].key == deduplication_key{5, ~std::uint64_t{5}});
  CHECK(kept.seen[0].expires_at == 10);
  CHECK(found.mailboxes.at(exchange).last == sequence{2});
}

TEST_CASE("with an exchange goes what it kept, in slices", "[persist][seen]") {
  const scratch_directory directory;
  {
    auto s = open_store(directory);
    (void)s->recover();
    change(*s, exchange_added{a_stateful_exchange()});
    std::vector<seen_write> many;
    for (std::uint64_t n = 1; n <= 50; ++n) many.push_back(seen(exchange, n, n));
    many.push_back(seen(other, 1, 1));
    write(*s, exchange, many, 1, 5000);
    change(*s, exchange_removed{a_stateful_exchange()});
    CHECK(s->has_pending_erasures());
    int steps = 0;
    for (; s->has_pending_erasures() && steps < 100; ++steps) REQUIRE(s->erase_pending(10).has_value());
    CHECK(steps > 5);
    CHECK(steps < 100);
  }
  const auto report = verify(directory.path()).value();
  CHECK(report.clean());
  CHECK(report.messages == 0);
  CHECK(report.seen == 0);
  CHECK(report.to_be_erased == 1);  // of an exchange that never was
  auto s = open_store(directory);
  CHECK(s->recover().value().stateful_exchanges.empty());
  CHECK(s->has_pending_erasures());
  REQUIRE(s->erase_pending(10).has_value());
  CHECK_FALSE(s->has_pending_erasures());
}

TEST_CASE("what a crash left of a removed exchange is found at the start", "[persist][seen]") {
  const scratch_directory directory;
  {
    auto s = open_store(directory);
    (void)s->recover();
    change(*s, exchange_added{a_stateful_exchange()});
    write(*s, exchange, {seen(exchange, 1, 1)}, 1, 5000);
    change(*s, exchange_removed{a_stateful_exchange()});
  }
  auto s = open_store(directory);
  const auto found = s->recover().value();
  CHECK(found.stateful_exchanges.empty());
  CHECK(found.message_count == 0);
  while (s->has_pending_erasures()) REQUIRE(s->erase_pending(100).has_value());
  s.reset();
  const auto report = verify(directory.path()).value();
  CHECK(report.clean());
  CHECK(report.to_be_erased == 0);
}

TEST_CASE("an exchange that is not durable leaves nothing", "[persist][seen]") {
  const scratch_directory directory;
  auto s = open_store(directory);
  (void)s->recover();
  change(*s, exchange_added{a_stateful_exchange(exchange, false)});
  write(*s, exchange, {}, 1, 5000);
  change(*s, exchange_removed{a_stateful_exchange(exchange, false)});
  while (s->has_pending_erasures()) REQUIRE(s->erase_pending(100).has_value());
  s.reset();
  const auto report = verify(directory.path()).value();
  CHECK(report.clean());
  CHECK(report.messages + report.to_be_erased == 0);
}

TEST_CASE("a damaged record of what was seen is found", "[persist][seen]") {
  const std::vector<std::byte> key(24), value(32);
  CHECK_FALSE(read_seen_record(key, value).has_value());
  CHECK_FALSE(read_seen_record(std::vector<std::byte>(23), value).has_value());
}

TEST_CASE("the record of a replicated key carries its expiry from one clock to another", "[persist][seen]") {
  const auto expiry_after_move = [](std::int64_t expires_at) {
    const auto record = seen_as_record({exchange, {{1, 2}, expires_at, 3}}, 500);
    const auto read = seen_in_record(record, 200).value();
    CHECK(read.what.key == deduplication_key{1, 2});
    CHECK(read.what.order == 3);
    return read.what.expires_at;
  };
  CHECK(expiry_after_move(1000) == 1300);
  CHECK(expiry_after_move(0) == 0);
  CHECK(expiry_after_move(INT64_MAX) == INT64_MAX - 200);
  CHECK(seen_as_record({exchange, {{1, 2}, 0, 3, true}}, 0).value.empty());
  CHECK_FALSE(seen_in_record({exchange, "r" + std::string(16, 'x'), std::string(16, 'x')}, 0));
}

}  // namespace seen_table_test
