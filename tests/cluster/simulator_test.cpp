// Histories by chance: a cluster forms and works while everything fails around it, and then has to come to rest.
// docs/internals/building.md says how to run more of them, or one again.
#include "tests/cluster/simulated_cluster.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <cstdio>
#include <cstdlib>
#include <iostream>

namespace posthorn::cluster::simulated {
namespace {

class storm {
public:
  world all;
  std::size_t crash_count = 0;

  explicit storm(std::uint64_t seed) : all{seed, node_count(seed), listed_count(seed)} {}

  void run() {
    for (auto& one : all.hosts) start_later(one.place, all.chance.one_in(2) ? 20 : 3000);
    const std::size_t fault_odds = 2 + all.chance.below(10);
    for (int turn = 0; turn < 400; ++turn) {
      all.run_for(all.chance.up_to(all.chance.one_in(3) ? 400 : 10));
      renew_removed();
      const auto place = any_place();
      if (all.hosts[place].running && !all[place].frozen)
        all.propose(place, all.chance.one_in(8) ? all.chance.below(1500) : 0);
      if (all.chance.one_in(fault_odds))
        strike(all.chance.one_in(3) ? all.leader().value_or(0) : any_place());
    }
    come_to_rest();
  }

  void tell_states() const {
    for (const auto& one : all.hosts) {
      const auto* group = one.running ? one.running->replica->group() : nullptr;
      if (group == nullptr) continue;
      std::string line = "ends in term " + std::to_string(group->term()) + " with " +
                         std::to_string(group->commit_index()) + " of " +
                         std::to_string(group->last_index()) + " committed, as store " +
                         std::to_string(one.running->self.store.value % 1000) + " among";
      for (const auto& other : group->replicas())
        line += " " + std::to_string(other.store.value % 1000) + (other.votes ? "" : " (learns)");
      all.say(one, line);
    }
  }

private:
  static std::size_t node_count(std::uint64_t seed) {
    return std::array<std::size_t, 8>{2, 3, 3, 3, 4, 4, 5, 7}[seed % 8];
  }
  static std::size_t listed_count(std::uint64_t seed) {
    return seed % 3 == 0 ? 1 + seed / 24 % node_count(seed) : node_count(seed);
  }
  std::size_t any_place() { return all.chance.below(all.hosts.size()); }

  void start_later(std::size_t place, std::size_t delay_max) {
    all.at(all.chance.up_to(delay_max), [this, place] {
      auto& home = all.hosts[place];
      if (home.running) return;
      if (all.chance.one_in(10)) home.files->power_lasts = static_cast<int>(all.chance.below(2));
      const auto started = all.start(place);
      if (started) return;
      demand(started.error().code != errc::corrupted, started.error().text.c_str());
      start_later(place, 300);
    });
  }

  void restart(std::size_t place) {
    ++crash_count;
    all.crash(place);
    start_later(place, all.chance.one_in(2) ? 10 : 3000);
  }

  // An operator who wipes a node or moves it gives it a list of all nodes.
  void list_all() {
    for (auto& one : all.hosts) {
      one.list.clear();
      for (const auto& other : all.hosts) one.list.push_back(other.address);
    }
  }

  void renew(std::size_t place) {
    all.wipe(place);
    list_all();
    start_later(place, 1000);
  }

  void renew_removed() {
    for (auto& one : all.hosts) {
      if (!one.running) continue;
      const bool is_refused = one.running->membership && !*one.running->membership;
      if (!one.running->is_removed && !is_refused) continue;
      demand(leaving_ && leaving_->store == one.running->self.store,
             "only a node that was to go is turned away");
      leaving_.reset();
      renew(one.place);
    }
  }

  // A cluster bears the loss of one store at a time.
  [[nodiscard]] bool is_whole() const {
    const auto leader = all.leader();
    if (!leader || leaving_) return false;
    for (const auto& one : all.hosts) {
      if (!one.running || !one.running->machine.is_current) return false;
    }
    const auto& node = *all.hosts[*leader].running;
    const auto members = node.replica->members()->members;
    const auto voters =
        std::count_if(members.begin(), members.end(), [](const member& one) { return one.votes; });
    return node.machine.index + 1 == all.record.values.size() && members.size() == all.hosts.size() &&
           static_cast<std::size_t>(voters) == std::min<std::size_t>(5, members.size());
  }

  void change_members(std::size_t place) {
    if (is_whole()) {
      const auto kind = all.chance.below(4);
      if (kind == 0 && all.hosts.size() >= 3) return renew(place);
      if (kind == 1) {
        all.hosts[place].address += "0";
        list_all();
        return restart(place);
      }
      leaving_ = all.record.members.at(all[place].replica->members()->self);
      all.say(all.hosts[place], "is to go");
    }
    const auto asker = any_place();
    if (!leaving_ || !all.hosts[asker].running || all[asker].frozen) return;
    all[asker].replica->remove(leaving_->number, [this, who = leaving_->number](const result<void>& how) {
      demand(!how || all.record.successors.contains(who), "a removal that succeeds has happened");
    });
  }

  void strike(std::size_t place) {
    auto& home = all.hosts[place];
    switch (all.chance.below(18)) {
      case 0:
      case 1: return restart(place);
      case 2:
        for (const auto& one : all.hosts) {
          if (!all.chance.one_in(3)) restart(one.place);
        }
        return;
      case 3:
      case 4: return all.isolate(place);
      case 5:
        all.say(home, "loses some of its links, one way");
        for (std::size_t i = 1; i < all.hosts.size(); i += 2)
          all.cuts.insert({{place, any_place()}, {any_place(), place}});
        return;
      case 6:
        all.mishap_odds = 4 + all.chance.below(30);
        all.delay_max = all.chance.below(60);
        return;
      case 7: home.sync_time_max = all.chance.one_in(3) ? 2000 : 100; return;
      case 8:
        home.files->is_full = true;
        home.files->copies_on_write = all.chance.one_in(2);
        return;
      case 9: {
        const auto time = all.chance.up_to(4000);
        if (home.running) all.freeze(*home.running, time, all.chance.one_in(2));
        return;
      }
      case 10:
      case 11:
      case 12:
      case 13: return change_members(place);
      case 14:
      case 15: return all.cuts.clear();
      default: return mend();
    }
  }

  void mend() {
    all.cuts.clear();
    all.mishap_odds = 0;
    all.delay_max = 1;
    for (auto& one : all.hosts) {
      one.sync_time_max = 3;
      one.files->is_full = false;
    }
  }

  // A node with a torn write waits for a voter that was wiped, and of whose name its own log does not know yet.
  [[nodiscard]] bool needs_an_operator() const {
    const auto exists = [this](store_id store) {
      return std::any_of(all.hosts.begin(), all.hosts.end(), [store](const auto& one) {
        return one.running && one.running->self.store == store;
      });
    };
    return !all.leader() && std::any_of(all.hosts.begin(), all.hosts.end(), [&exists](const auto& one) {
      const auto* group = one.running ? one.running->replica->group() : nullptr;
      if (group == nullptr || !group->is_in_doubt()) return false;
      const auto known = one.running->replica->members();
      return std::any_of(group->replicas().begin(), group->replicas().end(), [&](const replica& voter) {
        const auto is_it = [&voter](const member& other) { return other.store == voter.store; };
        return voter.votes && !exists(voter.store) &&
               (!known || std::none_of(known->members.begin(), known->members.end(), is_it));
      });
    });
  }

  void come_to_rest() {
    mend();
    // Every request for a removal has had its answer by then.
    all.run_for(ms{10'000});
    const bool is_calm = all.run_until(ms{15'000}, [this] {
      renew_removed();
      return all.is_calm() && std::all_of(all.hosts.begin(), all.hosts.end(),
                                          [](const auto& one) { return one.running != nullptr; });
    });
    if (!is_calm && needs_an_operator()) return;
    demand(is_calm, "the cluster comes to rest when nothing fails any more");
    const auto applied = all.record.applied_count;
    for (const auto& one : all.hosts) all.propose(one.place);
    demand(all.calms_within(ms{1000}) && all.record.applied_count == applied + all.hosts.size(),
           "a cluster at rest takes changes");
    leaving_.reset();
    demand(is_whole(), "every node is a member, and five at most vote");
  }

  std::optional<member> leaving_;
};

// It returns the invariant that broke, or nothing.
std::string outcome_of(storm& history) {
  try {
    history.run();
    return {};
  } catch (const std::exception& broken) {
    history.tell_states();
    return broken.what();
  }
}

std::uint64_t number_in(const char* variable, std::uint64_t otherwise) {
  const char* text = std::getenv(variable);
  return text != nullptr ? std::stoull(text) : otherwise;
}

bool is_found(defect lie, std::string_view invariant) {
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    storm history{seed};
    history.all.lie = lie;
    if (outcome_of(history) == invariant) return true;
  }
  return false;
}

}  // namespace

TEST_CASE("a cluster keeps its invariants in every history", "[simulator]") {
  const auto first = number_in("SIMULATOR_SEED", Catch::getSeed());
  const auto count =
      number_in("SIMULATOR_COUNT", std::getenv("SIMULATOR_SEED") != nullptr ? 1 : POSTHORN_SIMULATOR_COUNT);
  // Catch2 keeps what goes to std::cout for its report.
  std::puts(
      ("simulator: SIMULATOR_SEED=" + std::to_string(first) + " SIMULATOR_COUNT=" + std::to_string(count))
          .c_str());
  std::fflush(stdout);
  std::map<std::string, std::size_t> totals;
  for (auto seed = first; seed < first + count; ++seed) {
    INFO("again: SIMULATOR_SEED=" << seed << " build/tests/cluster_test '[simulator]'");
    storm history{seed};
    if (count == 1)
      history.all.trace = [](severity, const std::string& line) { std::cout << line << std::endl; };
    CHECK(outcome_of(history) == std::string{});
    const auto& record = history.all.record;
    totals["changes"] += record.applied_count;
    totals["unanswered"] += record.unanswered_count;
    totals["snapshots sent"] += record.restored_count;
    totals["leaders"] += history.all.invariants.leader_count();
    totals["crashes"] += history.crash_count;
    for (const auto& [who, successor] : record.successors) ++totals[successor ? "replaced" : "removed"];
  }
  for (const auto& [what, total] : totals) std::cout << "  " << total << " " << what << "\n";
  if (count < 100) return;
  for (const auto* what : {"unanswered", "snapshots sent", "replaced", "removed"}) CHECK(totals[what] > 0);
}

TEST_CASE("a seed gives the same history again", "[consensus]") {
  storm one{1}, other{1};
  one.run();
  other.run();
  CHECK(one.all.record.values == other.all.record.values);
  CHECK(one.all.now == other.all.now);
}

TEST_CASE("histories by chance find deliberate defects", "[consensus]") {
  CHECK(is_found(defect::counted_before_written, "a committed entry is in every later leader's log"));
  CHECK(is_found(defect::elected_without_longest_log, "a committed entry is in every later leader's log"));
  CHECK(is_found(defect::promise_made_up, "machines that carried out the same entries are equal"));
  CHECK(is_found(defect::batch_renumbered, "the changes of a node are applied once and in order"));
}

}  // namespace posthorn::cluster::simulated
