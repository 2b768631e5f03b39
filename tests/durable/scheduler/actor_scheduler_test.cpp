// The scheduler alone, in a model of actors, workers and time. S1 to S4 are the invariants of actor_scheduler.hpp.
#include "durable/scheduler/actor_scheduler.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <algorithm>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

namespace actor_scheduler_test {

using namespace posthorn;

constexpr auto size = actor_scheduler::actor_size;

// Each actor has a number of messages. A task handles one, and needs credit of its kind.
struct model {
  struct actor {
    std::string kind, name;
    mailbox_id id{};
    std::uint64_t messages = 0;
    awake_state waits_as = awake_state::queued;
    std::optional<actor_scheduler::handle> awake{};
    bool has_task = false;
  };

  explicit model(std::uint64_t actors_max) : core{actors_max * size, entries} {
    for (const auto* const kind : {"a", "b"}) core.set_kind(kind, 60'000, "service");
  }

  actor& at(const std::string& kind, std::uint64_t number) {
    const auto name = kind + '/' + std::to_string(number);
    auto& one = actors[name];
    if (!one) one = std::make_shared<actor>(actor{kind, name, {actors.size()}});
    return *one;
  }
  void wake(actor& one, bool is_admitted) {
    if (one.awake) return;
    REQUIRE(core.sleepers().take(one.id).has_value() == (one.messages != 0));
    one.awake = core.add(one.kind, actors.at(one.name), size, is_admitted);
    awake.push_back(&one);
  }
  void send(actor& to, awake_state as = awake_state::queued) {
    wake(to, false);
    ++to.messages;
    to.waits_as = as;
    report(to);
  }
  void report(actor& one) {
    if (one.awake &&
        core.report(*one.awake, {one.messages != 0 ? one.waits_as : awake_state::resting, size}, now))
      sleep(one);
    for (const auto& owner : core.take_evicted()) report(*std::static_pointer_cast<actor>(owner.lock()));
  }
  void sleep(actor& one) {
    REQUIRE_FALSE(one.has_task);  // S1
    REQUIRE_FALSE(core.begin_task(*one.awake));
    core.remove(*std::exchange(one.awake, std::nullopt));
    std::erase(awake, &one);
    if (one.messages == 0) return;
    sleeper rest{{.mailbox = one.id, .cause = static_cast<wait_cause>(one.waits_as)}, one.name, nullptr};
    rest.message_count = one.messages;
    rest.head_since = rest.stands_since = now;
    core.put_sleeper(std::move(rest), now);
  }
  // The scheduler is asked only when it has said so.
  void pass(std::int64_t time) {
    now += time;
    if (core.next_due() > now) return;
    for (const auto& [kind, service] : core.on_time(now)) {
      for (const auto& chosen : core.choose_sleepers(kind, {credit[kind] != 0}, now))
        wake(*actors.at(chosen.name), true);
    }
    for (auto* const one : std::vector{awake}) {
      if (one->awake && one->messages != 0) report(*one);
    }
    for (const auto& owner : core.take_evicted()) report(*std::static_pointer_cast<actor>(owner.lock()));
  }
  void set_credit(const std::string& kind, std::size_t count) {
    credit[kind] = count;
    core.set_kind(kind, 60'000, "service");
  }
  void start_tasks() {
    auto left = credit;
    for (auto* const one : awake) {
      if (one->messages == 0 || one->has_task || left[one->kind] == 0 || !core.begin_task(*one->awake))
        continue;
      one->has_task = true;
      --left[one->kind];
    }
  }
  void end_tasks() {
    for (auto* const one : std::vector{awake}) {
      if (!std::exchange(one->has_task, false)) continue;
      core.end_task(*one->awake);
      --one->messages;
      handled.push_back(one->name);
      report(*one);
    }
  }
  void step() {
    pass(1);
    start_tasks();
    end_tasks();
  }
  std::uint64_t asleep(const std::string& kind) { return core.sleepers().totals(kind).messages; }

  spill_map entries;
  actor_scheduler core;
  std::map<std::string, std::shared_ptr<actor>> actors;
  std::vector<actor*> awake;
  std::map<std::string, std::size_t> credit;
  std::vector<std::string> handled;
  std::int64_t now = 1;
};

TEST_CASE("random traffic stays within the budget, is counted exactly, and drains", "[scheduler]") {
  const auto budget = GENERATE(2U, 16U, 100U);
  std::mt19937 random{Catch::getSeed() + budget};
  model all{budget};
  std::size_t sent = 0;
  for (int round = 0; round < 1500; ++round) {
    const std::string kind = random() % 2 == 0 ? "a" : "b";
    if (random() % 100 == 0) all.set_credit(kind, random() % 4);
    all.start_tasks();
    for (auto count = random() % 6; count != 0; --count, ++sent)
      all.send(all.at(kind, random() % 400), static_cast<awake_state>(random() % 3));
    all.pass(static_cast<std::int64_t>(random() % 50));
    all.end_tasks();
    // S2. Each kind may keep one actor of each cause, and as many that were just admitted.
    REQUIRE(all.awake.size() <= 2 * budget + 12);
    REQUIRE(all.core.used() == all.awake.size() * size);
    std::uint64_t waiting = all.asleep("a") + all.asleep("b");
    for (const auto* const one : all.awake) waiting += one->messages;
    REQUIRE(waiting + all.handled.size() == sent);
  }
  for (const auto* const kind : {"a", "b"}) all.set_credit(kind, 2);
  for (std::size_t step = 0; step < 2 * sent && all.handled.size() != sent; ++step) all.step();
  CHECK(all.handled.size() == sent);  // S4
  all.pass(61'000);
  CHECK(all.awake.empty());
  CHECK(all.core.next_due() == actor_scheduler::never);
}

TEST_CASE("idle actors leave in the order of their last use", "[scheduler]") {
  model all{3};
  all.set_credit("a", 1);
  for (const auto number : {1U, 2U, 3U, 1U, 4U}) {
    all.send(all.at("a", number));
    all.step();
  }
  CHECK_FALSE(all.at("a", 2).awake);
  CHECK(all.awake.size() == 3);
}

TEST_CASE("before a split, only the actors that rest are evicted", "[scheduler]") {
  model all{100};
  all.set_credit("a", 1);
  for (const auto number : {1U, 2U, 3U}) all.send(all.at("a", number));
  all.step();
  all.start_tasks();
  for (auto* const one : all.awake) all.core.evict_if_resting(*one->awake);
  CHECK(all.core.take_evicted().size() == 1);
  all.report(all.at("a", 1));
  CHECK_FALSE(all.at("a", 1).awake);
  CHECK(all.awake.size() == 2);
}

TEST_CASE("S3: neither a backlog nor pinned actors keep another kind from waking", "[scheduler]") {
  model all{16};
  for (std::uint64_t number = 0; number < 500; ++number) {
    for (const auto* const kind : {"a", "b"}) all.send(all.at(kind, number));
  }
  for (int pinned = 0; pinned < 40; ++pinned) {
    const auto own = all.core.add("b", {}, size, false);
    CHECK_FALSE(all.core.report(own, {awake_state::pinned, size}, all.now));
  }
  all.set_credit("b", 4);
  for (int step = 0; step < 300; ++step) all.step();
  CHECK(all.handled.size() == 500);
  CHECK(all.asleep("a") > 490);
}

TEST_CASE("callers wake first, then runs that have begun, and the others do not starve", "[scheduler]") {
  model all{16};
  std::uint64_t number = 0;
  for (const auto as : {awake_state::queued, awake_state::begun, awake_state::called}) {
    for (int count = 0; count < 100; ++count) all.send(all.at("a", number++), as);
  }
  all.pass(61'000);
  REQUIRE(all.awake.empty());
  all.set_credit("a", 4);
  const auto handled_as = [&all](awake_state as) {
    return std::ranges::count_if(all.handled,
                                 [&](const auto& name) { return all.actors.at(name)->waits_as == as; });
  };
  while (all.handled.size() < 100) all.step();
  CHECK(handled_as(awake_state::called) == 100);
  while (all.handled.size() < 200) all.step();
  CHECK(handled_as(awake_state::begun) == 100);
  // S4: now callers come faster than the workers serve them.
  for (int step = 0; step < 500; ++step) {
    for (int count = 0; count < 5; ++count) all.send(all.at("a", number++), awake_state::called);
    all.now += 20;
    all.step();
  }
  CHECK(handled_as(awake_state::queued) >= 8);
}

TEST_CASE("a delayed sleeper wakes at its time, a stopped one with other workers, and both with a release",
          "[scheduler]") {
  spill_map entries;
  actor_scheduler core{100 * size, entries};
  core.set_kind("a", 0, "service");
  const auto put = [&](std::uint64_t id, wait_cause cause, std::uint64_t until) {
    core.put_sleeper({{.mailbox = {id}, .cause = cause, .release = core.release_of("a"), .until = until},
                      "a/" + std::to_string(id),
                      nullptr},
                     1);
  };
  put(1, wait_cause::delayed, 500);
  put(2, wait_cause::stopped, 7);
  put(3, wait_cause::stopped, sleeper::never);
  const auto chosen = [&](std::int64_t now, std::uint64_t generation) {
    (void)core.on_time(now);
    std::vector<std::uint64_t> out;
    for (const auto& one : core.choose_sleepers("a", {true, generation}, now))
      out.push_back(one.mailbox.value);
    std::ranges::sort(out);
    return out;
  };
  using ids = std::vector<std::uint64_t>;
  CHECK(chosen(499, 7).empty());
  CHECK(core.next_due() == 500);
  CHECK(chosen(500, 7) == ids{1});
  CHECK(chosen(499, 8) == ids{2});
  core.set_kind("a", 0, "service");
  CHECK(chosen(499, 7) == ids{1, 2, 3});
}

TEST_CASE("the sleepers of a group that another node leads no longer count", "[scheduler]") {
  spill_map entries;
  sleeper_list list{entries};
  const auto put = [&list](std::uint64_t id, std::uint32_t group) {
    sleeper one{{.mailbox = {id}, .group = {group}}, "a/" + std::to_string(id), nullptr};
    one.message_count = id;
    one.head_since = one.stands_since = static_cast<std::int64_t>(id);
    list.put(one);
  };
  for (std::uint32_t id = 1; id <= 10; ++id) put(id, 1 + id % 2);
  list.drop_group({2});
  CHECK(list.totals("a").messages == 30);
  CHECK(list.head_since("a") == 2);
  CHECK_FALSE(list.find({3}).has_value());
  put(3, 2);
  while (list.tidy(2)) continue;
  std::vector<std::uint64_t> depths;
  list.each_by_depth("a",
                     [&depths](const sleeper& one) { return depths.emplace_back(one.message_count) != 0; });
  CHECK(depths == std::vector<std::uint64_t>{10, 8, 6, 4, 3, 2});
}

}  // namespace actor_scheduler_test
