#include "cluster/groups/spread_plan.hpp"

#include "cluster/groups/replica_plan.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>

#include <algorithm>
#include <random>
#include <set>

namespace posthorn::cluster {
namespace {

// The stores of its nodes are numbered from 1, and each letter of `zones` makes one; a dot has no zone.
struct spread_picture {
  explicit spread_picture(std::string_view zones) {
    for (const char zone : zones) nodes.push_back({{nodes.size() + 1}, zone == '.' ? "" : std::string{zone}});
  }

  // The first voter leads.
  spread_group& add(const std::vector<std::uint64_t>& voters, std::uint32_t weight = 1) {
    auto& made =
        groups.emplace_back(spread_group{{groups.size() + 1}, {voters.front()}, {}, {weight, true, true}});
    for (const auto one : voters) made.voters.push_back({one});
    return made;
  }

  // Returns the number of steps.
  unsigned settle() {
    unsigned count = 0;
    while (const auto step = next_spread_step(nodes, groups)) {
      REQUIRE(++count < 500);
      auto& group = groups.at(step->group.value - 1);
      const bool is_of_lead = step->what == spread_step::kind::lead;
      REQUIRE((step->from == group.leader) == is_of_lead);
      REQUIRE(std::count(group.voters.begin(), group.voters.end(), step->to) == (is_of_lead ? 1 : 0));
      if (is_of_lead) group.leader = step->to;
      if (!is_of_lead) std::replace(group.voters.begin(), group.voters.end(), step->from, step->to);
    }
    return count;
  }

  [[nodiscard]] std::vector<unsigned> loads() const {
    std::vector<unsigned> out(nodes.size());
    for (const auto& one : groups) out[one.leader.value - 1] += one.mobility.weight;
    return out;
  }

  [[nodiscard]] std::multiset<unsigned> replica_counts() const {
    std::vector<unsigned> out(nodes.size());
    for (const auto& one : groups) {
      for (const auto voter : one.voters) ++out[voter.value - 1];
    }
    return {out.begin(), out.end()};
  }

  std::vector<spread_node> nodes;
  std::vector<spread_group> groups;
};

using node_loads = std::vector<unsigned>;

TEST_CASE("the leader of a busy queue still leads its share of the shards", "[spread][shards]") {
  spread_picture all{"..."};
  all.add({1, 2, 3}, 100);
  for (int i = 0; i < 6; ++i) all.add({2, 1, 3}).targets = std::vector<store_id>{{1}, {2}, {3}};
  all.settle();
  CHECK(all.loads() == node_loads{102, 2, 2});
}

TEST_CASE("shards spread only over the nodes that run their service", "[spread][shards]") {
  spread_picture all{"....."};
  all.nodes[3].keeps_queues = false;
  for (int i = 0; i < 8; ++i) all.add({1, 2, 3}).targets = std::vector<store_id>{{1}, {2}, {3}, {4}};
  all.settle();
  CHECK(all.loads() == node_loads{2, 2, 2, 2, 0});
  CHECK(all.replica_counts() == std::multiset<unsigned>{0, 6, 6, 6, 6});
}

TEST_CASE("a shard's replicas move to the nodes that run its service", "[spread][shards]") {
  using role = planned_store::role;
  std::vector<planned_store> stores;
  for (std::uint64_t n = 1; n <= 5; ++n)
    stores.push_back({{n}, n <= 3 ? role::voter : role::none, true, true, true, n == 1 || n == 5});
  CHECK_FALSE(next_shard_replicas(stores, 3, false));
  replica_set last;
  for (int steps = 0; const auto next = next_shard_replicas(stores, 3, true); ++steps) {
    REQUIRE(steps < 3);
    last = *next;
    for (auto& one : stores)
      one.has = votes_in(last, one.store)   ? role::voter
                : is_among(last, one.store) ? role::learner
                                            : role::none;
  }
  CHECK((last.size() == 3 && votes_in(last, {1}) && votes_in(last, {5})));
}

TEST_CASE("a node that is back gets its share of the leads, and no lead moves twice", "[spread]") {
  spread_picture all{"..."};
  for (int i = 0; i < 3; ++i) {
    all.add({1, 2, 3});
    all.add({2, 1, 3});
  }
  CHECK(all.settle() == 2);
  CHECK(all.loads() == node_loads{2, 2, 2});
}

TEST_CASE("a heavy group has a node to itself", "[spread]") {
  spread_picture all{"..."};
  all.add({1, 2, 3}, 100);
  for (int i = 0; i < 4; ++i) all.add({1, 2, 3}, 5);
  all.settle();
  const auto loads = all.loads();
  CHECK(std::multiset(loads.begin(), loads.end()) == std::multiset<unsigned>{10, 10, 100});
}

TEST_CASE("a small difference in traffic moves no lead", "[spread]") {
  spread_picture all{".."};
  all.add({1, 2}, 110);
  all.add({1, 2}, 100);
  all.add({2, 1}, 95);
  CHECK(all.settle() == 0);
}

TEST_CASE("a lead that may not move stays, and still weighs", "[spread]") {
  spread_picture all{".."};
  all.add({1, 2}, 2).mobility.lead_may_move = false;
  all.add({1, 2});
  all.add({1, 2});
  all.settle();
  CHECK(all.groups[0].leader == store_id{1});
  CHECK(all.loads() == node_loads{2, 2});
}

TEST_CASE("a node that is not fit gets no lead, and no replica moves meanwhile", "[spread]") {
  spread_picture all{"...."};
  all.nodes[2].is_fit = false;
  for (int i = 0; i < 4; ++i) all.add({1, 2, 3});
  CHECK(all.settle() == 2);
  CHECK(all.loads() == node_loads{2, 2, 0, 0});
}

TEST_CASE("a lead passes through a node in between", "[spread]") {
  spread_picture all{"..."};
  all.add({1, 2});
  all.add({1, 2});
  all.add({2, 3});
  for (auto& one : all.groups) one.mobility.replicas_may_move = false;
  all.settle();
  CHECK(all.loads() == node_loads{1, 1, 1});
}

TEST_CASE("two new nodes get replicas and leads, and one that keeps no queues gets none", "[spread]") {
  spread_picture all{"......"};
  all.nodes[5].keeps_queues = false;
  for (int i = 0; i < 10; ++i) all.add({1, 2, 3});
  all.settle();
  CHECK(all.replica_counts() == std::multiset<unsigned>{0, 6, 6, 6, 6, 6});
  CHECK(all.loads() == node_loads{2, 2, 2, 2, 2, 0});
}

TEST_CASE("one replica moves at a time", "[spread]") {
  spread_picture all{"...."};
  all.add({1, 2, 3}).mobility.is_changing = true;
  all.add({2, 1, 3});
  CHECK(all.settle() == 0);
  all.groups[0].mobility.is_changing = false;
  CHECK(all.settle() == 1);
}

TEST_CASE("zones count before the numbers of replicas", "[spread]") {
  spread_picture all{"aaabc"};
  for (int i = 0; i < 6; ++i) all.add({1, 2, 3});
  all.settle();
  CHECK(all.replica_counts() == std::multiset<unsigned>{2, 2, 2, 6, 6});
}

TEST_CASE("the steps come to an end from any picture, with as many zones as there can be", "[spread]") {
  std::mt19937 chance{GENERATE(range(0U, 100U))};
  std::string zones(3 + chance() % 5, 'a');
  for (auto& zone : zones) zone = "abcd"[chance() % 4];
  spread_picture all{zones};
  std::vector<std::uint64_t> stores;
  for (const auto& one : all.nodes) stores.push_back(one.store.value);
  for (auto left = 1 + chance() % 12; left > 0; --left) {
    std::shuffle(stores.begin(), stores.end(), chance);
    all.add({stores.begin(), stores.begin() + 3}, static_cast<std::uint32_t>(1 + chance() % 50));
  }
  all.settle();
  for (const auto& group : all.groups) {
    std::set<char> used;
    for (const auto voter : group.voters) used.insert(zones[voter.value - 1]);
    CHECK(used.size() == std::min<std::size_t>(3, std::set(zones.begin(), zones.end()).size()));
  }
}

// --- the steps of one group ---

// Each letter is a store: V votes, l learns, and a dot has no replica. The first leads.
std::vector<planned_store> stores_with(std::string_view roles) {
  using role = planned_store::role;
  std::vector<planned_store> out;
  for (const char one : roles) {
    out.push_back({.store = {out.size() + 1},
                   .has = one == 'V'   ? role::voter
                          : one == 'l' ? role::learner
                                       : role::none,
                   .has_caught_up = true,
                   .leads = out.empty()});
  }
  return out;
}

std::string roles_in(const std::optional<replica_set>& next, std::size_t count) {
  if (!next) return "no step";
  std::string out(count, '.');
  for (const auto& one : *next) out[one.store.value - 1] = one.votes ? 'V' : 'l';
  return out;
}

TEST_CASE("a replica that moves is given up only when its successor votes", "[spread]") {
  const replica_move move{{2}, {4}};
  CHECK(roles_in(next_replicas_of_move(stores_with("VVV."), move), 4) == "VVVl");
  auto copying = stores_with("VVVl");
  copying[3].has_caught_up = false;
  CHECK(roles_in(next_replicas_of_move(copying, move), 4) == "no step");
  CHECK(roles_in(next_replicas_of_move(stores_with("VVVl"), move), 4) == "VVVV");
  CHECK(roles_in(next_replicas_of_move(stores_with("VVVV"), move), 4) == "V.VV");
  CHECK(goes_on(move, stores_with("VVVV")));
  CHECK_FALSE(goes_on(move, stores_with("V.VV")));
}

TEST_CASE("when a node fails during a move, the silent voter is the one too many", "[spread]") {
  auto stores = stores_with("VVVV");
  stores[3].answers = false;
  CHECK_FALSE(goes_on({{2}, {4}}, stores));
  CHECK(roles_in(next_replicas(stores, 3), 4) == "VVV.");
}

TEST_CASE("chosen replicas may be an even number, and the leader gives its own up last", "[spread]") {
  auto stores = stores_with("VVVV");
  stores[2].is_chosen = stores[3].is_chosen = true;
  CHECK(roles_in(next_chosen_replicas(stores, 2), 4) == "V.VV");
  stores[1].has = planned_store::role::none;
  CHECK(roles_in(next_chosen_replicas(stores, 2), 4) == "..VV");
  stores[3].answers = false;
  CHECK(roles_in(next_chosen_replicas(stores, 2), 4) == "no step");
}

TEST_CASE("another node stands in for a chosen one that leaves", "[spread]") {
  auto stores = stores_with("VV.");
  stores[0].is_chosen = stores[1].is_chosen = true;
  CHECK(roles_in(next_chosen_replicas(stores, 2), 3) == "no step");
  stores[1].stays = false;
  CHECK(roles_in(next_chosen_replicas(stores, 2), 3) == "VVl");
}

TEST_CASE("a missing replica is made in the zone that has none", "[spread]") {
  auto stores = stores_with("VV..");
  for (std::size_t i = 0; i < stores.size(); ++i) stores[i].zone = "abac"[i];
  CHECK(roles_in(next_replicas(stores, 3), 4) == "VV.l");
}

}  // namespace
}  // namespace posthorn::cluster
