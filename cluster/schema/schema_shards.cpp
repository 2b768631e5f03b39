// The schema creates the shards of a service, and adds new kinds to them.
#include "cluster/schema/schema.hpp"

#include <map>
#include <utility>

namespace posthorn::cluster {

void schema::place_sharded_kinds(const std::vector<std::string>& kinds, node_number home,
                                 const std::vector<node_number>& up, bool adopts, schema_effects& out) {
  if (image_.protocol < sharding_protocol || !image_.replicates || !image_.members.contains(home)) return;
  std::map<std::string, std::vector<std::string>> services;
  for (const auto& kind : kinds) {
    if (const auto rule = access_.shard_rule_of(kind); rule.is_sharded())
      services[rule.service].push_back(kind);
  }
  for (const auto& service : services) {
    const auto keep_with_kinds = [&](group_record shard) {
      for (const auto& kind : service.second) {
        shard.kinds.push_back(kind);
        shard.keys[kind] = access_.shard_rule_of(kind).key;
      }
      keep_group(shard, out);
    };
    auto shards = access_.groups();
    std::erase_if(shards, [&](const auto& group) { return group->service != service.first; });
    // Kinds of one service that were split separately have their own sets of shards. New kinds join the oldest.
    if (!shards.empty()) {
      const auto first = shards.front()->kinds.front();
      std::erase_if(shards, [&](const auto& group) { return !group->keys.contains(first); });
    }
    // A group adopts only when it is founded, so stored actors cannot join existing shards.
    if (adopts && !shards.empty()) continue;
    for (const auto& shard : shards) keep_with_kinds(*shard);
    if (!shards.empty()) continue;
    const auto rule = access_.shard_rule_of(service.second.front());
    for (std::uint32_t index = 0; index < rule.count; ++index)
      keep_with_kinds(plan_shard(rule, index, home, up, adopts));
  }
}

group_record schema::plan_shard(const shard_rule& rule, std::uint32_t index, node_number home,
                                std::vector<node_number> up, bool adopts) const {
  std::erase_if(up, [this](node_number node) { return !image_.members.contains(node); });
  // With fewer than three nodes a shard has one replica, and only `home` is known to run the service.
  if (!adopts && up.size() >= 3) home = up[image_.last_group % up.size()];
  auto shard = plan_group(home, rule.replicas, up);
  if (adopts) shard.founders.resize(1);
  shard.adopts = adopts;
  // Forgetting a node must not delete single shards, which would leave a gap in the positions.
  shard.is_only_at_home = false;
  shard.service = rule.service;
  shard.range = range_of_shard(index, rule.count);
  return shard;
}

}  // namespace posthorn::cluster
