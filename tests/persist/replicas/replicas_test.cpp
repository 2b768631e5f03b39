#include "persist/replicas/replicas.hpp"

#include "persist/tools/backup.hpp"
#include "persist/tools/compaction.hpp"
#include "tests/persist/replica_bench.hpp"

#include <future>

using namespace posthorn;

namespace {

using replica_bodies = std::vector<std::string>;
constexpr auto the_group = replica_bench::group;

atomic_writes first_turn_of(const std::string& path, mailbox_id mailbox) {
  atomic_writes out;
  out.states.emplace_back().now.path = path;
  out.states.back().now.mailbox = mailbox;
  return out;
}

atomic_writes into_the_bin(mailbox_id mailbox, sequence at) {
  atomic_writes out;
  auto& part = out.binned.emplace_back();
  part.id = {5};
  part.mailbox = mailbox;
  part.sequences.add({at, at});
  return out;
}

queue_added a_replicated_queue(mailbox_id id) {
  auto queue = *a_queue(id, "replicated").queue;
  queue.group = the_group;
  return {std::make_shared<const queue_definition>(std::move(queue))};
}

}  // namespace

TEST_CASE("a replicated message that is erased while it is young never reaches the tables", "[persist]") {
  replica_bench b;
  const auto older = b.carry_out(change_of({1}, appends_of(1, 3)));
  b.carry_out(change_of({1}, appends_of(4, 6)));
  b.carry_out(change_of({1}, erasure_of(1, 2)));
  b.flush({.due = older});
  CHECK(b.writer().written_count() == 1);
  CHECK(b.writer().stored_index(the_group) == 1);
  CHECK(bodies(*b.s, {1}) == replica_bodies{"3", "4", "5", "6"});
  CHECK(b.reads().survey({1}, {4}, {}).value().count == 2);
  CHECK_FALSE(b.reads().digest(the_group).value().has_value());

  b.carry_out(change_of({1}, erasure_of(3, 6)));
  b.flush({.due = 0});
  CHECK(b.writer().written_count() == 1);
  CHECK(b.writer().waiting_size() == 0);
  b.crash();
  CHECK(b.index == 4);
  CHECK(b.survey({1}).count == 0);
  CHECK(b.reads().used({1}).value() == sequence{6});
}

TEST_CASE("when much waits, the oldest messages are written, in transactions of a bounded size",
          "[persist]") {
  replica_bench b;
  for (std::uint64_t at = 1; at <= 10; ++at) b.carry_out(change_of({1}, appends_of(at, at, 100'000)));
  const flush_request crowded{.due = 0, .kept_max = 550'000, .size_max = 250'000};
  CHECK(b.flush(crowded).has_more);
  CHECK(b.writer().stored_index(the_group) == 3);
  CHECK_FALSE(b.flush(crowded).has_more);
  CHECK(b.writer().stored_index(the_group) == 5);
}

TEST_CASE("changes that come during a write wait for the next one", "[persist]") {
  unwritten_group group;
  auto add = [&, index = std::uint64_t{0}](change_ptr change) mutable {
    ++index;
    group.add(index, index, decode_change(std::move(change), 0).value());
  };
  atomic_writes noted;
  noted.records = {{{1}, "key", "old"}};
  add(change_of({1}, appends_of(1, 2), noted));
  add(change_of({2}, appends_of(1, 1)));
  const auto under_way = group.extract(the_group, UINT64_MAX);
  noted.records[0].value = "new";
  add(change_of({1}, erasure_of(1, 1), noted, {{2}}));
  add(change_of({2}, appends_of(1, 1)));
  group.on_written(under_way);

  const auto next = group.extract(the_group, UINT64_MAX);
  REQUIRE(next.mailboxes.size() == 2);
  CHECK(next.mailboxes[0].messages.empty());
  CHECK(next.mailboxes[0].delta.erased.contains({1}));
  CHECK(next.mailboxes[0].delta.records.at("key") == "new");
  CHECK(next.mailboxes[1].delta.dropped_by == 3);
  CHECK(next.mailboxes[1].messages.size() == 1);
  group.on_written(next);
  CHECK(group.empty());
  CHECK(group.size() == 0);
}

TEST_CASE("only its group's log erases a replica, and a start reports nothing of it", "[persist]") {
  replica_bench b;
  const auto actor = mailbox_at({4096 + the_group.value}, id_source::node, 900);
  const auto outbox = mailbox_at({0x8001}, id_source::outbox, 1);
  REQUIRE(write(*b.s, first_turn_of("/actors/own/1", {30})));
  REQUIRE(write(*b.s, {a_replicated_queue({1})}));
  journal_batch batch{{append(1, "transient", true), append(2, "binned")}, {}};
  batch.counts.push_back({{1}, 2, 3, true});
  b.carry_out(change_of({1}, batch, into_the_bin({1}, {2})));
  b.carry_out(change_of(actor, appends_of(1, 1), first_turn_of("/actors/far/1", actor)));
  b.carry_out(change_of(outbox, appends_of(1, 1)));
  b.flush();
  REQUIRE(write(*b.s, {queue_removed{a_replicated_queue({1}).queue}}));
  b.s.reset();
  REQUIRE(compact_store(b.directory.path(), {}));
  b.crash();

  CHECK((b.found.mailboxes.empty() && b.found.actors.empty() && b.found.bin.empty()));
  CHECK(b.found.mailbox_count == 30);
  CHECK_FALSE(b.s->has_pending_erasures());
  REQUIRE(b.survey({1}).count == 1);
  CHECK(b.survey({1}).deliveries->returned == batch.counts);
  CHECK(b.reads().bin_of({1}).value().at(0).count == 1);
  b.carry_out(change_of({}, {}, {}, {{1}, actor}));
  CHECK(b.reads().group_of({1}).value() == group_id{});
  b.flush();
  const auto report = b.verified();
  CHECK((report.clean() && report.messages == 1 && report.actors == 1));
}

TEST_CASE("an outbox of the node's own journal and its receipts survive a stop", "[persist]") {
  replica_bench b;
  const auto outbox = mailbox_at({0xffff}, id_source::outbox, mailbox_count_max);
  auto last = appends_of(1, 2);
  last.deliveries = std::make_shared<past_deliveries>();
  atomic_writes with;
  with.receipts = {{outbox, {outbox.value}, 1, {}}};
  REQUIRE(write(*b.s, with, outbox, last));
  b.crash();
  CHECK(b.found.mailboxes.at(outbox).count == 2);
  CHECK(b.found.last_mailbox == mailbox_id{});
  CHECK(b.s->read_receipt(outbox, {outbox.value}).value() == with.receipts[0]);
}

TEST_CASE("a group adopts mailboxes as they lie, and a node alone gets them back", "[persist]") {
  replica_bench b;
  REQUIRE(write(*b.s, {a_replicated_queue({1}), a_queue({2}, "local")}));
  auto batch = appends_of(1, 3);
  batch.counts.push_back({{2}, 4, 4});
  REQUIRE(write(*b.s, into_the_bin({1}, {3}), {1}, batch));
  REQUIRE(write(*b.s, first_turn_of("/actors/a/busy", {3}), {3}, appends_of(1, 1)));
  REQUIRE(write(*b.s, first_turn_of("/actors/a/asleep", {4}), {2}, appends_of(1, 1)));
  REQUIRE(b.writer().adopt(the_group, std::vector<mailbox_id>{{1}, {3}, {4}}));
  b.crash();
  CHECK(b.index == 1);
  CHECK(b.found.message_count == 1);
  CHECK(b.reads().mailboxes_of(the_group).value().size() == 2);
  CHECK(b.survey({1}).used == sequence{3});

  replica_bench copy;
  REQUIRE(write(*copy.s, {a_replicated_queue({1})}));
  REQUIRE(copy.take(b.slice("", SIZE_MAX)));
  REQUIRE(copy.writer().end_copy(the_group, 1));
  CHECK(copy.digest() == b.digest());
  REQUIRE(copy.writer().dissolve());
  copy.crash();
  CHECK_FALSE(copy.writer().is_used());
  CHECK(copy.found.vhosts.at("/").queues.at(0).group == group_id{});
  CHECK(copy.found.mailboxes.at({1}).count == 2);
  CHECK(copy.found.mailboxes.at({1}).deliveries->returned == batch.counts);
  CHECK(copy.found.bin.size() == 1);
  CHECK(copy.found.actors.at({3}) == "/actors/a/busy");
  CHECK(copy.found.last_mailbox == mailbox_id{4});

  REQUIRE(b.writer().erase(the_group));
  const auto report = b.verified();
  CHECK((report.clean() && report.messages == 1 && report.actors == 0 && report.to_be_erased == 0));
}

TEST_CASE("a survey reads adopted messages, and only the outlines of later ones", "[persist]") {
  replica_bench b;
  REQUIRE(write(*b.s, {1}, appends_of(1, 200)));
  REQUIRE(b.writer().adopt(the_group, std::vector<mailbox_id>{{1}}));
  b.crash();
  b.carry_out(change_of({1}, appends_of(201, 1000)));
  b.flush();
  b.s.reset();
  tamper(b.directory, "messages", as_text(message_key{{1}, {500}}), "no record");
  b.crash();
  CHECK(b.survey({1}).count == 1000);
  CHECK(b.reads().survey({1}, {600}, {}).value().count == 600);
  CHECK(b.s->load({1}, {{{500}, {500}}, 1, 1}).error().code == errc::corrupted);
}

TEST_CASE("a pending erasure of an old replica takes nothing of a new copy", "[persist]") {
  replica_bench b;
  constexpr auto count = erased_at_once_max + 100;
  b.carry_out(change_of({1}, appends_of(1, count)));
  b.flush();
  replica_bench source;
  source.carry_out(change_of({1}, appends_of(count - 50, count - 49)));
  source.flush();
  REQUIRE(b.writer().erase(the_group));
  REQUIRE(b.s->has_pending_erasures());
  REQUIRE(b.take(source.slice("", SIZE_MAX)));
  CHECK(b.survey({1}).count == 2);
  b.crash();
  erase_all_pending(*b.s, 7);
  CHECK(bodies(*b.s, {1}) == bodies(*source.s, {1}));
}

TEST_CASE("a store is short of room before it is full, and then writes erasures and records", "[persist]") {
  replica_bench b{0, std::uint64_t{4} << 20};
  std::uint64_t last = 0;
  bool was_short = false;
  do {
    b.writer().take_room(std::uint64_t{1} << 20);
    was_short = b.writer().is_short_of_room();
    ++last;
    b.carry_out(change_of({1}, appends_of(last, last, 100'000)));
  } while (!b.flush().lacked_room);
  CHECK(was_short);
  CHECK(b.writer().stored_index(the_group) == last - 1);
  CHECK(b.survey({1}).count == last);

  atomic_writes noted;
  noted.records = {{{1}, "key", "value"}};
  b.carry_out(change_of({1}, erasure_of(1, last - 1), noted));
  CHECK(b.flush().lacked_room);
  CHECK(b.writer().snapshot().value().read().record_of({1}, "key").value() == "value");
  CHECK_FALSE(b.flush().lacked_room);
  b.writer().take_room(std::uint64_t{1} << 20);
  CHECK_FALSE(b.writer().is_short_of_room());
  b.crash();
  CHECK(b.survey({1}).first == sequence{last});
}

TEST_CASE("a backup waits until the running node has written its replicas", "[persist]") {
  replica_bench b, copy;
  REQUIRE(b.writer().serve_backups());
  b.carry_out(change_of({1}, appends_of(1, 2)));
  CHECK(ask_for_whole_tables(b.directory.path(), std::chrono::seconds{0}).error().code == errc::overloaded);
  copy.s.reset();
  std::filesystem::remove_all(copy.directory.path());
  auto made = std::async(std::launch::async, [&] {
    return back_up({b.directory.path(), copy.directory.path()});
  });
  while (made.wait_for(std::chrono::milliseconds{1}) != std::future_status::ready)
    b.writer().serve_backups().value();
  REQUIRE(made.get());
  copy.crash();
  CHECK(bodies(*copy.s, {1}) == replica_bodies{"1", "2"});
}

TEST_CASE("a slice that is cut or damaged is refused or taken, and never damages the store", "[persist]") {
  replica_bench source, b;
  source.carry_out(change_of({1}, appends_of(1, 2), first_turn_of("/actors/a/1", {1})));
  source.carry_out(change_of({1}, {}, into_the_bin({1}, {2})));
  source.flush();
  const auto whole = source.slice("", SIZE_MAX);
  for (std::size_t at = 0; at < whole.data.size(); ++at) {
    CAPTURE(at);
    CHECK(b.take({whole.data.substr(0, at), {}}).error().code == errc::refused);
    auto damaged = whole;
    damaged.data[at] = static_cast<char>(damaged.data[at] ^ 0x41);
    const auto taken = b.take(damaged);
    CHECK((taken || taken.error().code == errc::refused));
  }
  CHECK_FALSE(read_group_slice(source.writer().snapshot().value(), the_group, "no such place", 1, 0));
  REQUIRE(b.take(whole));
  CHECK(b.digest().hash == source.digest().hash);
  CHECK(b.verified().clean());
}

TEST_CASE("verify finds damage in the tables of replicas", "[persist]") {
  replica_bench b;
  b.carry_out(change_of({1}, appends_of(1, 1)));
  b.flush();
  REQUIRE(b.verified().clean());
  tamper(b.directory, "group_members", key_under(the_group.value, replica_key::mailbox, 1), std::nullopt);
  tamper(b.directory, "replica_notes", key_under(1, replica_key::record, "key"), "no record");
  CHECK(b.verified().problem_count == 2);
}
