#include "cluster/schema/metadata_leases.hpp"

#include "cluster/schema/absent_members.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <random>
#include <set>
#include <utility>
#include <vector>

namespace posthorn::cluster::metadata_leases_test {
namespace {

using ms = std::chrono::milliseconds;
constexpr node_number first{0}, second{1}, third{2};
constexpr ms later{10'000};

roster voters(std::uint64_t count, node_number self = first) {
  roster out;
  out.self = self;
  for (std::uint64_t number = 0; number < count; ++number) {
    out.members.emplace_back().number = {number};
    out.members.back().votes = true;
  }
  return out;
}

bool never(node_number) { return false; }
bool always(node_number) { return true; }

// Nodes that apply and follow one log at their own pace, over links that stall for seconds.
struct stalling_cluster {
  struct node {
    roster all;
    metadata_leases leases{ms{0}};
    std::uint64_t applied = 0, followed = 0;
    ms frozen_until{0};
  };

  stalling_cluster(std::uint64_t count, std::uint64_t seed) : random{seed} {
    for (std::uint64_t number = 0; number < count; ++number) nodes.push_back({voters(count, {number})});
  }

  void send(node_number from, node_number to, bool asks, ms grants) {
    auto& sender = nodes[from.value];
    auto& free_at = links[{from, to}];
    free_at = std::max(free_at, now + ms{random() % 100 == 0 ? random() % 4000 : random() % 20});
    frames.emplace(free_at, [this, from, to, asks, grants, at = now, applied = sender.applied,
                             followed = sender.followed, floors = sender.leases.floors(sender.applied, now)] {
      auto& receiver = nodes[to.value];
      receiver.leases.on_followed(from, followed);
      receiver.leases.on_floors(from, floors);
      if (grants != ms{0}) receiver.leases.on_granted(from, grants, applied);
      if (asks && receiver.leases.grant(from, receiver.applied, now)) send(to, from, false, at);
    });
  }

  void step() {
    now += ms{50};
    if (random() % 10 == 0) ++committed;
    for (auto& one : nodes) {
      if (random() % 200 == 0) one.frozen_until = now + ms{random() % 4000};
      if (now >= one.frozen_until && random() % 2 == 0) one.followed = one.applied;
      if (random() % 4 == 0) one.applied = committed;
      if (now % metadata_leases::renewal_interval != ms{0}) continue;
      for (const auto& other : one.all.members) {
        if (other.number != one.all.self) send(one.all.self, other.number, true, {});
      }
    }
    while (!frames.empty() && frames.begin()->first <= now) frames.extract(frames.begin()).mapped()();
  }

  std::mt19937_64 random;
  ms now{0};
  std::uint64_t committed = 0;
  std::vector<node> nodes;
  std::map<std::pair<node_number, node_number>, ms> links;
  std::multimap<ms, std::function<void()>> frames;
};

}  // namespace

TEST_CASE("no node holds a lease without every declaration that was answered", "[leases]") {
  stalling_cluster all{GENERATE(2U, 3U, 4U, 5U), GENERATE(1U, 2U, 3U)};
  std::uint64_t answered = 0;
  unsigned held_count = 0, passed_over_count = 0;
  for (int i = 0; i < 4000; ++i) {
    all.step();
    for (auto& one : all.nodes) {
      one.leases.on_floors(one.all.self, one.leases.floors(one.applied, all.now));
      while (answered < one.followed && one.leases.is_everywhere(one.all, answered + 1)) ++answered;
    }
    for (auto& one : all.nodes) {
      const bool holds = one.leases.held_until(one.all, one.followed) > all.now;
      if (holds && one.followed < answered) FAIL("a stale node holds a lease in step " << i);
      held_count += holds ? 1U : 0U;
      passed_over_count += one.followed < answered ? 1U : 0U;
    }
  }
  CHECK(answered > all.committed / 2);
  CHECK(held_count > 4000);
  CHECK(passed_over_count > 0);
}

TEST_CASE("a lease needs the grants of a majority, and counts from the request", "[leases]") {
  metadata_leases own{{}};
  CHECK(own.held_until(voters(1), 0) == ms::max());
  own.on_granted(second, later, 7);
  CHECK(own.held_until(voters(3), 6) < later);
  CHECK(own.held_until(voters(3), 7) == later + metadata_leases::lease_time);
  CHECK(own.held_until(voters(5), 7) < later);
}

TEST_CASE("a declaration waits for a node or for the end of its lease", "[leases]") {
  metadata_leases own{{}};
  const auto is_answered_at = [&own](ms now) {
    own.on_floors(first, own.floors(8, now));
    return own.is_everywhere(voters(3), 8);
  };
  REQUIRE(own.grant(third, 7, later));
  own.on_followed(second, 8);
  own.on_floors(second, {8});
  CHECK_FALSE(is_answered_at(later + metadata_leases::lease_time));
  SECTION("it follows") {
    own.on_followed(third, 8);
    CHECK(is_answered_at(later));
  }
  SECTION("it stops in order") {
    own.on_released(third);
    CHECK(is_answered_at(later));
  }
  SECTION("its lease ends") { CHECK(is_answered_at(later + metadata_leases::grant_time)); }
  SECTION("the other voter has renewed its lease") {
    own.on_floors(second, {8, {{third, 7}}});
    CHECK_FALSE(is_answered_at(later + metadata_leases::grant_time));
  }
}

TEST_CASE("a voter that has just started assumes that it has granted leases before", "[leases]") {
  metadata_leases own{later};
  CHECK(own.floors(8, later + metadata_leases::lease_time).of(third) == 0);
  CHECK(own.floors(8, later + metadata_leases::grant_time).of(third) == 8);
}

TEST_CASE("a node that lags by more than a lease gets none until it has caught up", "[leases]") {
  metadata_leases own{{}};
  REQUIRE(own.grant(third, 7, later));
  CHECK_FALSE(own.grant(third, 9, later + metadata_leases::grant_time));
  own.on_followed(third, 7);
  CHECK(own.grant(third, 9, later + metadata_leases::grant_time));
}

TEST_CASE("a node is absent when a majority has missed it, and it counts itself as cut off before",
          "[leases]") {
  const auto all = voters(3);
  absent_members own{later};
  own.pass_time(all, later - ms{1}, never);
  CHECK_FALSE(own.is_cut_off(all, never));
  own.pass_time(all, ms{1}, never);
  CHECK(own.is_cut_off(all, never));
  CHECK_FALSE(own.is_cut_off(all, always));
  CHECK_FALSE(own.is_cut_off(voters(2), never));
  CHECK(own.absent().empty());
  own.pass_time(all, absent_members::removal_delay, [](node_number node) { return node == second; });
  CHECK_FALSE(own.is_cut_off(all, never));
  CHECK(own.absent() == std::set{third});
  CHECK(own.absent_for_majority(all).empty());
  own.on_report(second, {third});
  CHECK(own.absent_for_majority(all) == std::set{third});
  own.on_heard(third);
  CHECK(own.absent_for_majority(all).empty());
}

}  // namespace posthorn::cluster::metadata_leases_test
