#include "cluster/groups/spread_plan.hpp"

#include <algorithm>
#include <map>
#include <utility>

namespace posthorn::cluster {
namespace {

using store_loads = std::map<store_id, std::int64_t>;

const spread_node* node_with(const std::vector<spread_node>& nodes, store_id store) {
  const auto found =
      std::find_if(nodes.begin(), nodes.end(), [store](const auto& one) { return one.store == store; });
  return found != nodes.end() ? &*found : nullptr;
}

bool is_target_of(const spread_group& group, store_id store) {
  return !group.targets || std::count(group.targets->begin(), group.targets->end(), store) != 0;
}

bool may_get_replica(const spread_group& group, const spread_node& node) {
  return (group.targets ? node.is_fit && is_target_of(group, node.store) : node.keeps_queues) &&
         std::count(group.voters.begin(), group.voters.end(), node.store) == 0;
}

// Counts the voters that would share a zone with `node`, were it one of them instead of `replaced`.
std::int64_t zone_mates(const std::vector<spread_node>& nodes, const spread_group& group,
                        const spread_node& node, store_id replaced) {
  return std::count_if(group.voters.begin(), group.voters.end(), [&](store_id voter) {
    const auto* other = node_with(nodes, voter);
    return voter != replaced && other != nullptr && !node.zone.empty() && other->zone == node.zone;
  });
}

std::optional<spread_step> next_replica_step(const std::vector<spread_node>& nodes,
                                             const std::vector<spread_group>& groups) {
  if (std::any_of(nodes.begin(), nodes.end(),
                  [](const auto& one) { return one.keeps_queues && !one.is_fit; }))
    return std::nullopt;
  store_loads counts;
  for (const auto& group : groups) {
    if (group.mobility.is_changing) return std::nullopt;
    for (const auto voter : group.voters) counts[voter] += group.mobility.weight != 0 ? 1 : 0;
  }
  std::optional<spread_step> best;
  std::pair<std::int64_t, std::int64_t> best_gain{0, 1};  // in zones, and in the difference of counts
  for (const auto& group : groups) {
    if (!group.mobility.replicas_may_move || group.mobility.weight == 0) continue;
    for (const auto voter : group.voters) {
      const auto* from = node_with(nodes, voter);
      if (from == nullptr || voter == group.leader) continue;
      for (const auto& to : nodes) {
        if (!may_get_replica(group, to)) continue;
        const std::pair gain{zone_mates(nodes, group, *from, voter) - zone_mates(nodes, group, to, voter),
                             counts[voter] - counts[to.store]};
        if (gain <= best_gain) continue;
        best_gain = gain;
        best = {spread_step::kind::replica, group.id, voter, to.store};
      }
    }
  }
  return best;
}

struct lead_move {
  spread_step step;
  std::int64_t weight = 0;
};

// A quarter more than the weight is asked for, so that the ups and downs of traffic move no lead back.
bool is_worth_moving(std::int64_t weight, std::int64_t difference) { return 4 * difference > 5 * weight; }

std::optional<spread_step> next_lead_step(const std::vector<spread_node>& nodes,
                                          const std::vector<spread_group>& groups, bool of_shards) {
  store_loads loads;
  std::vector<lead_move> moves;
  for (const auto& group : groups) {
    const auto& [id, leader, voters, mobility, targets] = group;
    if (targets.has_value() != of_shards) continue;
    loads[leader] += mobility.weight;
    if (!mobility.lead_may_move || mobility.is_changing || mobility.weight == 0) continue;
    for (const auto voter : voters) {
      const auto* to = node_with(nodes, voter);
      if (voter != leader && to != nullptr && to->is_fit && is_target_of(group, voter))
        moves.push_back({{spread_step::kind::lead, id, leader, voter}, mobility.weight});
    }
  }
  std::optional<spread_step> best;
  double best_gain = 0;
  for (const auto& [step, weight] : moves) {
    const auto difference = loads[step.from] - loads[step.to];
    const auto gain = static_cast<double>(weight) * static_cast<double>(difference - weight);
    if (!is_worth_moving(weight, difference) || gain <= best_gain) continue;
    best_gain = gain;
    best = step;
  }
  if (best) return best;
  // The busiest node may share no group with the idlest. Then a node between them passes a lead on, and has room for another.
  for (const auto& [first, weight] : moves) {
    if (loads[first.to] + weight > loads[first.from]) continue;
    for (const auto& second : moves) {
      if (second.step.to == first.from &&
          is_worth_moving(second.weight, loads[second.step.from] - (loads[first.from] - weight)))
        return first;
    }
  }
  return std::nullopt;
}

}  // namespace

std::optional<spread_step> next_spread_step(const std::vector<spread_node>& nodes,
                                            const std::vector<spread_group>& groups) {
  if (auto step = next_replica_step(nodes, groups)) return step;
  // Weights count bytes, which say little about the CPU time of turns: one busy queue would keep all shards off its node.
  if (auto step = next_lead_step(nodes, groups, /*of_shards=*/false)) return step;
  return next_lead_step(nodes, groups, /*of_shards=*/true);
}

}  // namespace posthorn::cluster
