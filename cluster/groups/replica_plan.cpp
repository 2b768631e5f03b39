#include "cluster/groups/replica_plan.hpp"

#include <algorithm>
#include <set>
#include <tuple>

namespace posthorn::cluster {
namespace {

using role = planned_store::role;

struct store_counts {
  // These count the stores that stay.
  unsigned all = 0, voters = 0, learners = 0, ready = 0, free = 0, silent = 0;
  // These count all voters.
  unsigned votes = 0, answers = 0;
};

store_counts count_stores(const std::vector<planned_store>& stores) {
  store_counts count;
  for (const auto& one : stores) {
    if (one.has == role::voter) ++count.votes;
    if (one.has == role::voter && one.answers) ++count.answers;
    if (!one.stays) continue;
    ++count.all;
    if (one.has == role::voter) ++count.voters;
    if (one.has == role::voter && !one.answers) ++count.silent;
    if (one.has == role::learner) ++count.learners;
    if (one.has == role::learner && one.has_caught_up) ++count.ready;
    if (one.has == role::none && one.answers) ++count.free;
  }
  return count;
}

bool leaves_majority(const planned_store& voter, const store_counts& count) {
  return 2 * (count.answers - (voter.answers ? 1 : 0)) > count.votes - 1;
}

role next_role(const planned_store& one, const store_counts& count, unsigned size) {
  const auto wanted = voter_count_for(size, count.all);
  if (one.has == role::none)
    return one.stays && one.answers && count.voters + count.learners < wanted ? role::learner : role::none;
  if (one.has == role::learner) {
    if (!one.stays || count.voters >= wanted) return role::none;
    // A learner that is silent gives way to a node that runs.
    if (!one.answers && count.free > 0 && count.voters + count.learners >= wanted) return role::none;
    // An even number of voters fails more easily, so it lasts only a moment, unless no confirm is possible without it.
    const bool is_due = count.votes % 2 == 0 || count.ready >= 2 || count.voters + 1 == wanted ||
                        count.voters - count.silent <= wanted / 2;
    return one.has_caught_up && is_due ? role::voter : role::learner;
  }
  // A silent voter goes first when there are too many.
  const bool is_spare = one.stays ? size != 0 && count.voters > size && (!one.answers || count.silent == 0)
                                  : !one.answers || count.voters >= wanted;
  return is_spare && leaves_majority(one, count) ? role::none : role::voter;
}

replica_set replicas_among(const std::vector<planned_store>& stores) {
  replica_set replicas;
  for (const auto& one : stores) {
    if (one.has != role::none) replicas.push_back({one.store, one.has == role::voter});
  }
  return replicas;
}

// Orders the stores that have no replica, which come last, by the replicas that their zones have.
void order_by_zones(std::vector<planned_store>& stores) {
  std::multiset<std::string> taken;
  for (const auto& one : stores) {
    if (one.has != role::none && one.stays && !one.zone.empty()) taken.insert(one.zone);
  }
  const auto has_replica = [](const auto& one) { return one.has != role::none; };
  std::stable_sort(
      std::find_if(stores.rbegin(), stores.rend(), has_replica).base(), stores.end(),
      [&taken](const auto& a, const auto& b) { return taken.count(a.zone) < taken.count(b.zone); });
}

// Nobody gives up a sound replica before all that are wanted vote, and the leader does so last.
std::optional<replica_set> step_towards(std::vector<planned_store> stores, const std::set<store_id>& wanted) {
  const auto count = count_stores(stores);
  const bool is_whole = std::all_of(stores.begin(), stores.end(), [&wanted](const auto& one) {
    return one.has == role::voter || !wanted.contains(one.store);
  });
  const auto next_of = [&](const planned_store& one) {
    if (wanted.contains(one.store)) {
      if (one.has == role::none) return one.answers ? role::learner : role::none;
      return one.has_caught_up ? role::voter : one.has;
    }
    const bool goes = (is_whole || (!one.stays && !one.answers)) && leaves_majority(one, count);
    return one.has != role::voter || goes ? role::none : role::voter;
  };
  for (const bool leads : {false, true}) {
    for (auto& one : stores) {
      if (one.leads != leads || next_of(one) == one.has) continue;
      one.has = next_of(one);
      return replicas_among(stores);
    }
  }
  return std::nullopt;
}

std::optional<replica_set> first_step(std::vector<planned_store> stores, unsigned size) {
  const auto count = count_stores(stores);
  if (count.all == 0) return std::nullopt;
  for (auto& changed : stores) {
    const auto next = next_role(changed, count, size);
    if (std::exchange(changed.has, next) != next) return replicas_among(stores);
  }
  return std::nullopt;
}

bool is_idle_voter(const planned_store& one) {
  return one.has == role::voter && one.stays && one.answers && !one.is_preferred;
}

}  // namespace

std::size_t voter_count_for(unsigned size, std::size_t node_count) noexcept {
  if (size != 0 && size <= node_count) return size;
  return node_count == 0 ? 0 : (node_count - 1) | 1U;
}

std::optional<replica_set> next_replicas(std::vector<planned_store> stores, unsigned size) {
  const auto count = count_stores(stores);
  order_by_zones(stores);
  for (const auto& one : stores) {
    if (size == 0 && count.all > 2 && one.is_preferred && one.stays && one.has != role::voter)
      size = count.all;
  }
  return first_step(std::move(stores), size);
}

bool has_misplaced_replica(const std::vector<planned_store>& stores) {
  return std::any_of(stores.begin(), stores.end(), is_idle_voter) &&
         std::any_of(stores.begin(), stores.end(), [](const planned_store& one) {
           return one.has != role::voter && one.stays && one.answers && one.is_preferred;
         });
}

std::optional<replica_set> next_shard_replicas(std::vector<planned_store> stores, unsigned size,
                                               bool replaces) {
  order_by_zones(stores);
  // The first store that can take a step takes it.
  std::stable_partition(stores.begin(), stores.end(), [](const planned_store& one) {
    return (one.has == role::voter) != one.is_preferred;
  });
  if (replaces && has_misplaced_replica(stores))
    std::find_if(stores.begin(), stores.end(), is_idle_voter)->stays = false;
  return first_step(std::move(stores), size);
}

std::optional<replica_set> next_chosen_replicas(std::vector<planned_store> stores, std::size_t count) {
  order_by_zones(stores);
  auto able = stores;
  std::erase_if(able, [](const auto& one) {
    return !one.stays || !(one.is_chosen || one.answers || one.has == role::voter);
  });
  std::stable_sort(able.begin(), able.end(), [](const auto& a, const auto& b) {
    return std::tuple{a.is_chosen, a.has} > std::tuple{b.is_chosen, b.has};
  });
  std::set<store_id> wanted;
  for (std::size_t i = 0; i < std::min(count, able.size()); ++i) wanted.insert(able[i].store);
  return wanted.empty() ? std::nullopt : step_towards(std::move(stores), wanted);
}

bool goes_on(const replica_move& move, const std::vector<planned_store>& stores) {
  bool has_from = false, has_to = false;
  for (const auto& one : stores) {
    if ((one.has == role::voter || one.store == move.to) && !(one.stays && one.answers)) return false;
    has_from = has_from || (one.store == move.from && one.has == role::voter);
    has_to = has_to || one.store == move.to;
  }
  return has_from && has_to;
}

std::optional<replica_set> next_replicas_of_move(std::vector<planned_store> stores,
                                                 const replica_move& move) {
  std::set<store_id> wanted{move.to};
  for (const auto& one : stores) {
    if (one.has == role::voter && one.store != move.from) wanted.insert(one.store);
  }
  return step_towards(std::move(stores), wanted);
}

}  // namespace posthorn::cluster
