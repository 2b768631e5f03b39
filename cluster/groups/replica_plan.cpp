#include "cluster/groups/replica_plan.hpp"

namespace posthorn::cluster {
namespace {

using role = planned_store::role;

struct store_counts {
  // These count the stores that stay.
  unsigned all = 0, voters = 0, learners = 0, ready = 0, free = 0;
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
    if (one.has == role::learner) ++count.learners;
    if (one.has == role::learner && one.has_caught_up) ++count.ready;
    if (one.has == role::none && one.answers) ++count.free;
  }
  return count;
}

role next_role(const planned_store& one, const store_counts& count, unsigned size) {
  const auto wanted = size != 0 && size <= count.all ? size : (count.all - 1) | 1U;
  if (one.has == role::none)
    return one.stays && one.answers && count.voters + count.learners < wanted ? role::learner : role::none;
  if (one.has == role::learner) {
    if (!one.stays || count.voters >= wanted) return role::none;
    // A learner that is silent gives way to a node that runs.
    if (!one.answers && count.free > 0 && count.voters + count.learners >= wanted) return role::none;
    // An even number of voters fails more easily, so it lasts only a moment.
    const bool is_due = count.votes % 2 == 0 || count.ready >= 2 || count.voters + 1 == wanted;
    return one.has_caught_up && is_due ? role::voter : role::learner;
  }
  const bool is_spare = one.stays ? size != 0 && count.voters > size : !one.answers || count.voters >= wanted;
  const bool leaves_majority = 2 * (count.answers - (one.answers ? 1 : 0)) > count.votes - 1;
  return is_spare && leaves_majority ? role::none : role::voter;
}

}  // namespace

std::optional<replica_set> next_replicas(std::vector<planned_store> stores, unsigned size) {
  const auto count = count_stores(stores);
  if (count.all == 0) return std::nullopt;
  for (const auto& one : stores) {
    if (size == 0 && count.all > 2 && one.is_preferred && one.stays && one.has != role::voter)
      size = count.all;
  }
  for (auto& changed : stores) {
    const auto next = next_role(changed, count, size);
    if (std::exchange(changed.has, next) == next) continue;
    replica_set replicas;
    for (const auto& one : stores) {
      if (one.has != role::none) replicas.push_back({one.store, one.has == role::voter});
    }
    return replicas;
  }
  return std::nullopt;
}

}  // namespace posthorn::cluster
