#include "access/split_plan.hpp"

#include "base/readable_text.hpp"

#include <algorithm>
#include <set>

namespace posthorn {

namespace {

using group_list = std::vector<const group_record*>;

group_list groups_of_kind(const access_registry& access, std::string_view kind) {
  group_list out;
  if (const auto* const placed = access.placement_of(kind)) {
    for (const auto& [first, id] : placed->groups) out.push_back(access.find_group(id));
  }
  return out;
}

// Each further piece goes to the group whose pieces are the largest.
void divide_into(const group_list& groups, std::uint32_t count, split_plan& plan) {
  std::map<const group_record*, std::uint32_t> pieces;
  for (const auto* group : groups) pieces[group] = 1;
  const auto is_smaller = [&](const group_record* a, const group_record* b) {
    const auto size_of = [&](const group_record* of) {
      return (of->range.last - of->range.first) / pieces[of];
    };
    return size_of(a) < size_of(b);
  };
  for (auto total = groups.size(); total < count; ++total)
    ++pieces[*std::max_element(groups.begin(), groups.end(), is_smaller)];
  for (const auto* group : groups) {
    if (pieces[group] > 1) plan.pieces[group->id] = pieces[group];
  }
}

// `groups` cover all positions once.
result<void> plan_split_of(const access_registry& access, const group_list& groups, std::string_view name,
                           std::uint32_t count, split_plan& plan) {
  std::size_t planned = 0;
  for (const auto* group : groups) planned += std::max(group->pieces, 1U);
  if (planned == count) return {};
  if (std::any_of(groups.begin(), groups.end(), [](const auto* one) { return one->is_being_replaced(); })) {
    return refused(in_quotes(name) + " is being split or recovered, and will have " +
                   std::to_string(planned) + " shards: try again when that has ended");
  }
  if (count < planned) {
    return refused(in_quotes(name) + " has " + std::to_string(planned) +
                   " shards, and shards cannot be merged: choose a larger number");
  }
  divide_into(groups, count, plan);
  const auto& first = *groups.front();
  shard_rule common{first.service, count, first.size};
  if (!first.is_shard()) {
    const auto wanted =
        access.shard_rule_of(access.placement_of(name) != nullptr ? name : first.kinds.front());
    common = {wanted.is_sharded() ? wanted.service : std::string{name}, count, wanted.replicas};
  }
  for (const auto& kind : first.kinds) {
    auto& rule = plan.rules[kind] = common;
    rule.key = first.is_shard() ? first.keys.at(kind) : access.shard_rule_of(kind).key;
    if (auto checked = check_shard_rule(kind, rule); !checked) return checked;
  }
  return {};
}

}  // namespace

std::vector<const group_record*> groups_named(const access_registry& access, std::string_view name) {
  group_list out;
  const bool is_kind = access.placement_of(name) != nullptr;
  for (const auto& group : access.groups()) {
    const auto is_meant = [&](const std::string& kind) {
      return is_kind ? kind == name
                     : !name.empty() &&
                           (group->is_shard() ? group->service : access.shard_rule_of(kind).service) == name;
    };
    if (std::any_of(group->kinds.begin(), group->kinds.end(), is_meant)) out.push_back(group.get());
  }
  return out;
}

result<split_plan> plan_split(const access_registry& access, std::string_view name, std::uint32_t count) {
  if (count == 0 || count > shard_rule::count_max) {
    return refused(std::to_string(count) + " is not a valid number of shards: use 1 to " +
                   std::to_string(shard_rule::count_max));
  }
  if (name.starts_with(singleton_prefix)) return refused("a singleton has one shard, and cannot be split");
  const auto named = groups_named(access, name);
  if (named.empty()) {
    return error{errc::unreachable, "the cluster has no kind of actors or service named " + in_quotes(name) +
                                        ": `posthorn actors kinds` lists them"};
  }
  // Kinds of one service that began in different groups are split separately.
  split_plan plan;
  std::set<group_id> seen;
  for (const auto* group : named) {
    if (seen.contains(group->id)) continue;
    const auto siblings = groups_of_kind(access, group->kinds.front());
    for (const auto* one : siblings) seen.insert(one->id);
    if (auto planned = plan_split_of(access, siblings, name, count, plan); !planned) return planned.error();
  }
  std::size_t total = 0;
  for (const auto& group : access.groups())
    total += plan.pieces.contains(group->id) ? plan.pieces.at(group->id) : std::max(group->pieces, 1U);
  if (!plan.pieces.empty() && total > shard_rule::groups_max) {
    return refused("the cluster would have more than " + std::to_string(shard_rule::groups_max) +
                   " Raft groups: use fewer shards");
  }
  return plan;
}

}  // namespace posthorn
