// The schema replaces a group of durable actors with successors, when it is split or recovered (ADR 28).
#include "access/split_plan.hpp"
#include "cluster/schema/schema.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::cluster {

void schema::change(const succession_change& asked, node_number from, schema_effects& out) {
  using step = succession_change::step;
  if (image_.protocol < succession_protocol || !image_.members.contains(from)) {
    out.outcomes = refused("splitting and recovering actors requires that all members run this version");
    return;
  }
  if (asked.what == step::split) {
    const auto begun = begin_split(asked, out);
    if (begun) return out.outcomes->push_back({.has_changed = *begun});
    out.outcomes = begun.error();
    return;
  }
  bool has_changed = false;
  for (const auto id : asked.groups) {
    auto group = find_group(id);
    if (!group || group->kinds.empty()) continue;
    if (asked.what == step::recover) {
      group->survivor = from;
      group->ready.clear();
      keep_group(*group, out);
      has_changed = true;
    } else if (asked.what == step::report) {
      has_changed = take_readiness(*group, from, asked.leads, out) || has_changed;
    } else if (!group->survivor) {
      has_changed = replace_group(*group, out) || has_changed;
    }
  }
  out.outcomes->push_back({.has_changed = has_changed});
}

result<bool> schema::begin_split(const succession_change& asked, schema_effects& out) {
  auto plan = plan_split(access_, asked.name, asked.count);
  if (!plan) return plan.error();
  if (plan->pieces.empty()) return false;
  administrate(put_shard_rules{std::move(plan->rules)}, out);
  for (const auto& [id, pieces] : plan->pieces) {
    auto group = *access_.find_group(id);
    group.pieces = pieces;
    keep_group(group, out);
  }
  return true;
}

bool schema::take_readiness(group_record group, node_number from, bool leads, schema_effects& out) {
  auto& ready = group.ready;
  if (!group.is_being_replaced() || group.survivor.value_or(from) != from ||
      std::find(ready.begin(), ready.end(), from) != ready.end())
    return false;
  ready.insert(leads ? ready.begin() : ready.end(), from);
  if (group.survivor) return replace_group(group, out);
  keep_group(group, out);
  return true;
}

bool schema::replace_group(const group_record& group, schema_effects& out) {
  group_record next{.size = group.size, .adopts = true, .kinds = group.kinds, .chosen = group.chosen};
  for (const auto node : group.ready) {
    const auto found = image_.members.find(node);
    if (found == image_.members.end()) continue;
    if (next.founders.empty()) next.home = node;
    (found->second.is_standby ? next.learners : next.founders).push_back(found->second.store);
  }
  if (next.founders.empty()) return false;
  next.ancestors = group.ancestors;
  next.ancestors.push_back(group.id);
  next.service = group.service;
  next.keys = group.keys;
  if (group.survivor) {
    // The chosen nodes may be the lost ones. A split that was planned follows the recovery.
    next.chosen.clear();
    next.pieces = group.pieces;
  } else if (!group.is_shard()) {
    const auto rule = access_.shard_rule_of(group.kinds.front());
    next.service = rule.is_sharded() ? rule.service : group.kinds.front();
    next.size = rule.replicas;
    for (const auto& kind : group.kinds) next.keys[kind] = access_.shard_rule_of(kind).key;
  }
  expects(access_.replace(group.name(), std::nullopt).has_value(), "a record can be erased");
  keep_records({{group.name(), std::nullopt}}, out);
  const auto count = group.survivor ? 1 : group.pieces;
  for (std::uint32_t index = 0; index < count; ++index) {
    next.id = {image_.last_group + 1};
    next.range = piece_of(group.range, index, count);
    keep_group(next, out);
  }
  if (group.survivor) note_loss(/*is_torn=*/true, out);
  return true;
}

}  // namespace posthorn::cluster
