// A store that has relabeled all rows at once is the model of one that still resolves them through the record.
#include "persist/replicas/group_succession.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "persist/tables/name_rows.hpp"
#include "tests/persist/replica_bench.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <random>
#include <set>

namespace posthorn::succession_tests {

namespace {

constexpr group_id parent = replica_bench::group, low{8}, high{9}, lowest{10}, lower{11};
constexpr std::uint64_t actor_count = 40;
constexpr mailbox_id orphan{900}, an_outbox = outbox_between(12345, outbox_for::actors);

// An actor's id is its position. So `low` gets the actors 1 to 20, and `lowest` 1 to 10.
group_succession plan_of(group_id from, std::vector<succession_record::successor> successors) {
  return {from, {std::move(successors), {{"k", {shard_key::part::position}}}}};
}
group_succession first_split() { return plan_of(parent, {{low, {0, 20}}, {high, {21, UINT32_MAX}}}); }
group_succession second_split() { return plan_of(low, {{lowest, {0, 10}}, {lower, {11, 20}}}); }

std::string path_of(std::uint64_t actor) { return "/actors/k/" + std::to_string(actor); }
// The mailboxes of the successors alternate.
mailbox_id first_mailbox_of(std::uint64_t actor) { return {actor * 7 % 41}; }

atomic_writes turn_of(std::uint64_t actor, mailbox_id mailbox, std::uint64_t turn) {
  atomic_writes out;
  out.states.push_back({{path_of(actor), mailbox, {}, 1, turn, {std::byte{1}}}});
  out.events.push_back({path_of(actor), turn, {std::byte{2}}});
  return out;
}

change_ptr forgetting(std::uint64_t actor, mailbox_id mailbox) {
  atomic_writes with;
  with.states.push_back({{path_of(actor), mailbox, {}, 0, 0, {}}, true});
  return change_of({}, {}, with);
}

// Each odd actor has a message.
struct shard_store : replica_bench {
  shard_store() {
    for (std::uint64_t actor = 1; actor <= actor_count; ++actor) {
      const auto mailbox = first_mailbox_of(actor);
      carry_out(change_of(mailbox, appends_of(1, actor % 2), turn_of(actor, mailbox, 1)));
    }
    carry_out(change_of(orphan, appends_of(1, 1)));
    carry_out(change_of(an_outbox, appends_of(1, 1)));
    flush();
  }

  void apply(group_id to, const change_ptr& change) const {
    REQUIRE(writer().carry_out(to, writer().stored_index(to) + 1, change, 0));
    flush();
  }
  void pass_on(const group_succession& plan) const { REQUIRE(writer().pass_on(plan, 1).value()); }
  void relabel_all() const {
    while (writer().succession_count() != 0) REQUIRE(writer().relabel());
  }
  [[nodiscard]] group_digest digest_of(group_id of) const { return reads().digest(of).value().value(); }
  [[nodiscard]] std::size_t row_count(group_id label) const {
    std::size_t out = 0;
    const auto stored = writer().snapshot().value();
    for (const auto kind : {replica_key::listed, replica_key::mailbox, replica_key::path})
      REQUIRE(stored.read().each_row(label, kind, {}, [&out](auto, auto) { return ++out != 0; }));
    return out;
  }
  // Returns the paths of the actors that have messages.
  [[nodiscard]] std::set<std::string> waiting_in(group_id of) const {
    std::set<std::string> out;
    for (mailbox_id from;;) {
      const auto page = reads().mailboxes_of(of, from, 3).value();
      if (page.empty()) return out;
      REQUIRE((page.size() <= 3 && from <= page.front().id));
      for (const auto& one : page) {
        if (!one.path.empty()) REQUIRE(out.insert(one.path).second);
      }
      from = {page.back().id.value + 1};
    }
  }
  [[nodiscard]] bool has_actor(std::uint64_t actor) const {
    return s->read_state(path_of(actor)).value().has_value();
  }
};

std::set<std::string> odd_actors(std::uint64_t first, std::uint64_t last) {
  std::set<std::string> out;
  for (auto actor = first | 1U; actor <= last; actor += 2) out.insert(path_of(actor));
  return out;
}

void copy_group(const shard_store& from, const replica_bench& to, group_id group) {
  REQUIRE(to.writer().begin_copy(group));
  std::string name;
  do {
    auto slice = read_group_slice(from.writer().snapshot().value(), group, name, 600, 0).value();
    REQUIRE(to.writer().write_slice(group, std::make_shared<const std::string>(slice.data), 0));
    name = slice.next;
  } while (!name.empty());
  REQUIRE(to.writer().end_copy(group, from.writer().stored_index(group)));
}

}  // namespace

TEST_CASE("the names of ended runs follow their positions through an adoption, a split and a copy",
          "[ended_runs]") {
  const auto count_in = [](const replica_bench& of, shard_range range) {
    return of.s->read_entries({name_range{"k", range}.path()}).value().size();
  };
  const std::vector<std::string> whole{name_range{"k"}.path()};
  atomic_writes with;
  for (std::uint64_t run = 1; run <= actor_count; ++run) {
    const auto prefix = name_keys::prefix_of({shard_key::part::position}, std::to_string(run));
    with.entries.push_back({whole.front(), {name_keys::with_end(prefix, 1)}});
  }
  SECTION("an adoption") {
    replica_bench b;
    const mailbox_write names{{}, nullptr, &with};
    REQUIRE(b.s->commit({.mailboxes = {&names, 1}}));
    REQUIRE(b.writer().adopt(parent, {}, whole));
    REQUIRE(b.writer().pass_on(first_split(), 1).value());
    REQUIRE(b.writer().erase(high));
    CHECK(count_in(b, {}) == 20);
    CHECK(b.verified().problem_count == 0);
  }
  SECTION("a split") {
    shard_store b;
    b.carry_out(change_of({}, {}, with));
    b.pass_on(first_split());
    b.pass_on(second_split());
    const replica_bench copy;
    copy_group(b, copy, lower);
    CHECK(count_in(copy, {}) == 10);
    CHECK(count_in(copy, {11, 20}) == 10);
    CHECK(copy.reads().digest(lower).value().value() == b.digest_of(lower));
    CHECK(count_in(b, {}) == actor_count);
  }
  SECTION("a split whose other successor is elsewhere") {
    shard_store b;
    b.carry_out(change_of({}, {}, with));
    auto plan = plan_of(parent, {{high, {21, UINT32_MAX}}});
    plan.is_partial = true;
    for (bool is_done = false; !is_done;) is_done = b.writer().pass_on(plan, 1000).value();
    CHECK(count_in(b, {0, 20}) == 0);
    CHECK(count_in(b, {}) == 20);
  }
}

TEST_CASE("a split touches no row of an actor, and its successors have their actors at once") {
  shard_store b;
  b.pass_on(first_split());
  // Each actor has a path and a mailbox, and every second one is listed. The orphan has two rows.
  CHECK(b.row_count(parent) == actor_count * 5 / 2 + 2);
  for (const auto is_relabeled : {false, true}) {
    if (is_relabeled) b.relabel_all();
    b.crash();
    // A node erases every ancestor of its groups after a start.
    REQUIRE(b.writer().erase(parent));
    CHECK(b.writer().succession_count() == (is_relabeled ? 0 : 1));
    CHECK((b.index == 0 && b.writer().stored_index(low) == 1 && b.writer().stored_index(high) == 1));
    CHECK(b.waiting_in(low) == odd_actors(1, 20));
    CHECK(b.waiting_in(high) == odd_actors(21, 40));
    CHECK(b.waiting_in(parent).empty());
    CHECK(b.reads().group_of(first_mailbox_of(20)).value() == low);
    CHECK(b.reads().group_of(first_mailbox_of(21)).value() == high);
    CHECK(b.reads().group_of(an_outbox).value() == low);
    CHECK(b.reads().mailboxes_of(low, first_between_journals).value().size() == 2);
  }
  CHECK(b.row_count(parent) == 0);
  CHECK(b.reads().group_of(orphan).value() == group_id{});
  CHECK(b.verified().problems.empty());
}

TEST_CASE("writes, crashes and a second split during the relabeling change no successor's content") {
  std::mt19937 random{Catch::getSeed()};
  shard_store b, model;
  std::vector groups{low, high};
  const auto split = [&](const group_succession& plan) {
    b.pass_on(plan);
    model.pass_on(plan);
    model.relabel_all();
  };
  split(first_split());
  std::map<std::uint64_t, mailbox_id> mailboxes;
  for (std::uint64_t actor = 1; actor <= actor_count; ++actor) mailboxes[actor] = first_mailbox_of(actor);
  for (std::uint64_t step = 2; step < 20 || b.writer().succession_count() != 0; ++step) {
    if (step == 15) {
      split(second_split());
      groups = {lowest, lower, high};
      REQUIRE(b.writer().succession_count() == 2);
    }
    const std::uint64_t actor = 1 + random() % actor_count;
    auto& mailbox = mailboxes[actor];
    change_ptr change;
    if (const auto what = random() % 5; mailbox == mailbox_id{}) {
      mailbox = {1000 + step};
      change = change_of(mailbox, {}, turn_of(actor, mailbox, step));
    } else if (what == 0) {
      change = forgetting(actor, std::exchange(mailbox, {}));
    } else if (what == 1) {
      change = change_of({}, {}, {}, {std::exchange(mailbox, {})});
    } else if (what == 2) {
      change = change_of(mailbox, appends_of(step, step));
    } else {
      change = change_of(mailbox, erasure_of(1, step),
                         what == 3 ? turn_of(actor, mailbox, step) : atomic_writes{});
    }
    const auto group = actor > 20 ? high : step < 15 ? low : actor > 10 ? lower : lowest;
    b.apply(group, change);
    model.apply(group, change);
    REQUIRE(b.writer().relabel(1 + random() % 3));
    if (random() % 8 == 0) b.crash();
    for (const auto one : groups) {
      REQUIRE(b.digest_of(one) == model.digest_of(one));
      REQUIRE(b.waiting_in(one) == model.waiting_in(one));
    }
  }
  for (const auto one : {parent, low, high, lowest, lower}) CHECK(b.row_count(one) == model.row_count(one));
  CHECK(b.row_count(parent) + b.row_count(low) == 0);
  for (const auto& [actor, mailbox] : mailboxes) CHECK(b.has_actor(actor) == (mailbox != mailbox_id{}));
  CHECK(b.verified().problems.empty());
}

TEST_CASE("a successor is copied, replaced, erased and verified before its rows are relabeled") {
  shard_store b, model;
  b.pass_on(first_split());
  model.pass_on(first_split());
  model.relabel_all();
  REQUIRE(b.writer().relabel(GENERATE(1U, 50U)));
  SECTION("a copy from it") {
    const replica_bench empty;
    copy_group(b, empty, low);
    CHECK(empty.reads().digest(low).value() == model.digest_of(low));
  }
  SECTION("a copy into it") {
    model.apply(low, forgetting(3, first_mailbox_of(3)));
    copy_group(model, b, low);
    b.relabel_all();
    CHECK_FALSE(b.has_actor(3));
    for (const auto one : {low, high}) CHECK(b.digest_of(one) == model.digest_of(one));
  }
  SECTION("an erasure in steps") {
    while (b.writer().erase_some_actors(low, 6).value()) {
      b.crash();
      REQUIRE(b.writer().stored_index(low) == 0);
    }
    CHECK((!b.has_actor(1) && b.has_actor(9)));
    REQUIRE(b.writer().erase(low));
    for (std::uint64_t actor = 1; actor <= actor_count; ++actor) CHECK(b.has_actor(actor) == (actor > 20));
    b.relabel_all();
    CHECK(b.row_count(low) == 0);
    CHECK(b.digest_of(high) == model.digest_of(high));
  }
  SECTION("the summaries of verify") {
    const auto found = b.verified(), expected = model.verified();
    REQUIRE(found.replicas.size() == 2);
    for (const auto& [group, one] : expected.replicas) {
      CHECK(found.replicas.at(group).messages == one.messages);
      CHECK(found.replicas.at(group).checksum == one.checksum);
    }
  }
  SECTION("a standalone start") {
    REQUIRE(b.writer().dissolve());
    CHECK(b.writer().succession_count() == 0);
    b.crash();
    for (std::uint64_t actor = 1; actor <= actor_count; ++actor) {
      CHECK(b.has_actor(actor));
      CHECK(b.s->survey(first_mailbox_of(actor)).value().count == actor % 2);
    }
  }
  CHECK(b.verified().problems.empty());
}

TEST_CASE("a node that founds only some successors erases the other actors before they start") {
  shard_store b;
  b.pass_on(first_split());
  auto plan = plan_of(low, {{lower, {11, 20}}});
  plan.is_partial = true;
  while (!b.writer().pass_on(plan, 7).value()) {
    b.crash();
    REQUIRE(b.writer().stored_index(lower) == 0);
  }
  CHECK((b.writer().stored_index(lower) == 1 && b.writer().succession_count() == 0));
  for (std::uint64_t actor = 1; actor <= actor_count; ++actor) CHECK(b.has_actor(actor) == (actor > 10));
  CHECK(b.waiting_in(lower) == odd_actors(11, 20));
  CHECK(b.row_count(parent) + b.row_count(low) == 0);
  CHECK(b.verified().problems.empty());
}

TEST_CASE("a split completes one that had moved only some rows, as version 0.4.0 may have left it") {
  shard_store b, model;
  auto interrupted = first_split();
  interrupted.is_partial = true;
  REQUIRE_FALSE(b.writer().pass_on(interrupted, 50).value());
  b.crash();
  b.pass_on(first_split());
  model.pass_on(first_split());
  for (const auto one : {low, high}) CHECK(b.digest_of(one) == model.digest_of(one));
}

TEST_CASE("pages of mailboxes include the changes that are not written yet") {
  shard_store b;
  auto expected = odd_actors(1, 40);
  for (std::uint64_t actor = 1; actor <= 12; ++actor) {
    const auto mailbox = first_mailbox_of(actor);
    if (actor % 2 == 0) {
      b.carry_out(change_of(mailbox, appends_of(1, 1)));
      expected.insert(path_of(actor));
    } else {
      b.carry_out(forgetting(actor, mailbox));
      expected.erase(path_of(actor));
    }
  }
  // Whole pages of these have no messages.
  for (std::uint64_t actor = 100; actor < 110; ++actor)
    b.carry_out(change_of({actor}, {}, turn_of(actor, {actor}, 1)));
  b.carry_out(change_of({110}, appends_of(1, 1), turn_of(110, {110}, 1)));
  expected.insert(path_of(110));
  CHECK(b.waiting_in(parent) == expected);
}

TEST_CASE("the record of a succession keeps each kind's key, and rejects a cut one") {
  const shard_key by_dot{shard_key::part::before_separator, '.'};
  const auto position = shard_position({}, "s7");
  const succession_record made{{{low, {position, position}}}, {{"booking", by_dot}, {"show", {}}}};
  const auto bytes = made.encoded();
  const auto read = succession_record::decode(as_key(bytes)).value();
  CHECK(read.successor_of("/actors/booking/s7.12") == low);
  CHECK(read.successor_of("/actors/show/s7") == low);
  CHECK(read.successor_of("/actors/show/s7.12") == group_id{});
  CHECK(read.successor_of("/actors/other/s7") == group_id{});
  for (const auto size : {std::size_t{0}, std::size_t{10}, std::size_t{22}, bytes.size() - 1})
    CHECK_FALSE(succession_record::decode(as_key(bytes).first(size)));
}

}  // namespace posthorn::succession_tests
