// The part of the access registry that says where the durable actors of each kind live.
#include "access/access_record.hpp"
#include "access/access_registry.hpp"
#include "access/group_record.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn {

result<access_answer> access_registry::apply(const claim_kind& c, touched& out) {
  if (home_of_kind(c.kind)) return access_answer::changed;
  kind_homes_.set(c.kind, c.home);
  out.insert(record_name(record_kind::node, ""));
  return access_answer::created;
}

result<access_answer> access_registry::apply(const claim_kinds& c, touched& out) {
  for (const auto& [kind, rule] : c.kinds) {
    if (auto checked = check_program_kind(kind, rule); !checked) return checked.error();
  }
  return claim(c, out);
}

result<access_answer> access_registry::claim(const claim_kinds& c, touched& out) {
  // A service keeps the numbers with which it was created.
  std::map<std::string, shard_rule> services;
  shard_rules_.for_each([&](const std::string& kind, const shard_rule& rule) {
    const auto* const placed = placement_of(kind);
    if (home_of_kind(kind) && (placed == nullptr || placed->is_sharded()))
      services.try_emplace(rule.service, rule);
  });
  auto group_count = groups_.size();
  for (const auto& [kind, rule] : c.kinds) {
    if (auto same = check_shard_key(kind, rule); !same) return same.error();
    if (!rule.is_sharded() || home_of_kind(kind)) continue;
    if (auto checked = check_shard_rule(kind, rule); !checked) return checked.error();
    if (!services.try_emplace(rule.service, rule).second) continue;
    group_count += rule.count;
    if (group_count > shard_rule::groups_max) {
      return refused("with the service " + in_quotes(rule.service) + ", the cluster would have more than " +
                     std::to_string(shard_rule::groups_max) + " Raft groups: use fewer shards");
    }
  }
  auto answer = access_answer::changed;
  for (const auto& [kind, rule] : c.kinds) {
    if (home_of_kind(kind)) {
      // A later split needs the program's key and service.
      const auto* const placed = placement_of(kind);
      if (placed == nullptr || placed->is_sharded() || !rule.is_sharded()) continue;
      shard_rules_.set(kind, rule);
      out.insert(record_name(record_kind::node, ""));
      continue;
    }
    if (c.home) kind_homes_.set(kind, *c.home);
    shard_rules_.erase(kind);
    if (rule.is_sharded()) {
      auto stored = services.at(rule.service);
      stored.key = rule.key;
      shard_rules_.set(kind, std::move(stored));
    }
    out.insert(record_name(record_kind::node, ""));
    answer = access_answer::created;
  }
  return answer;
}

result<access_answer> access_registry::apply(const put_shard_rules& c, touched& out) {
  for (const auto& [kind, rule] : c.kinds) shard_rules_.set(kind, rule);
  out.insert(record_name(record_kind::node, ""));
  return access_answer::changed;
}

// The shard rules stay, so that a restored backup is sharded again.
result<access_answer> access_registry::apply(const forget_kinds& c, touched& out) {
  for (const auto& kind : kinds_without_group(c.home)) {
    kind_homes_.erase(kind);
    out.insert(record_name(record_kind::node, ""));
  }
  return access_answer::removed;
}

result<access_answer> access_registry::apply(const note_data_loss& c, touched& out) {
  ++losses_.count;
  if (c.is_torn) losses_.last_torn = losses_.count;
  losses_.is_complete_backup = false;
  out.insert(record_name(record_kind::node, ""));
  return access_answer::changed;
}

result<access_answer> access_registry::apply(const mark_complete_backup&, touched& out) {
  if (placements_.empty()) return access_answer::changed;
  losses_.is_complete_backup = true;
  out.insert(record_name(record_kind::node, ""));
  return access_answer::changed;
}

result<void> access_registry::check_shard_key(const std::string& kind, const shard_rule& rule) const {
  const auto key = rule.key;
  const auto* const placed = placement_of(kind);
  if (placed == nullptr || !placed->is_sharded() || placed->key == key) return {};
  // An operator has split a kind whose program asks for no shards, and whose key therefore never applied.
  if (!rule.is_sharded() && placed->key == shard_key{}) return {};
  return refused("the kind " + in_quotes(kind) + " is sharded by " + describe(placed->key) +
                 ", and this program shards it by " + describe(key) +
                 ": keep the stored key, or use a new kind name; nothing was changed");
}

std::optional<node_number> access_registry::home_of_kind(std::string_view kind) const {
  const auto* found = kind_homes_.find(kind);
  return found != nullptr ? std::optional{*found} : std::nullopt;
}

shard_rule access_registry::shard_rule_of(std::string_view kind) const {
  const auto* found = shard_rules_.find(kind);
  return found != nullptr ? *found : shard_rule{};
}

const kind_placement* access_registry::placement_of(std::string_view kind) const {
  const auto* found = placements_.find(kind);
  return found != nullptr ? found->get() : nullptr;
}

group_id access_registry::group_of_kind(std::string_view kind) const {
  const auto* const placed = placement_of(kind);
  return placed != nullptr ? placed->groups.begin()->second : group_id{};
}

group_id access_registry::group_of_actor(std::string_view name) const {
  const auto slash = name.find('/');
  const auto* const placed = placement_of(name.substr(0, slash));
  if (placed == nullptr) return {};
  return placed->shard_at(shard_position(placed->key, name.substr(slash + 1))).second;
}

std::pair<std::uint32_t, group_id> kind_placement::shard_at(std::uint32_t position) const {
  const auto next = groups.upper_bound(position);
  expects(next != groups.begin(), "the shards of a kind cover all positions");
  return *std::prev(next);
}

const group_record* access_registry::find_group(group_id group) const {
  const auto* found = groups_.find(group_record{group}.name());
  return found != nullptr ? found->get() : nullptr;
}

std::vector<std::string> access_registry::kinds_of(group_id group) const {
  const auto* found = find_group(group);
  return found != nullptr ? found->kinds : std::vector<std::string>{};
}

std::vector<std::string> access_registry::kinds_without_group(node_number home) const {
  std::vector<std::string> out;
  kind_homes_.for_each([&](const std::string& kind, node_number its_home) {
    if (its_home == home && placement_of(kind) == nullptr) out.push_back(kind);
  });
  std::sort(out.begin(), out.end());
  return out;
}

void access_registry::add_placements(const group_record& group) {
  for (const auto& kind : group.kinds) {
    const auto* const known = placement_of(kind);
    auto next = known != nullptr ? *known : kind_placement{};
    next.service = group.service;
    if (group.is_shard()) next.key = group.keys.at(kind);
    next.groups[group.range.first] = group.id;
    placements_.set(kind, std::make_shared<const kind_placement>(std::move(next)));
  }
}

void access_registry::remove_placements(const group_record& group) {
  for (const auto& kind : group.kinds) {
    const auto* const known = placement_of(kind);
    if (known == nullptr) continue;
    auto next = *known;
    std::erase_if(next.groups, [&group](const auto& one) { return one.second == group.id; });
    placements_.erase(kind);
    if (!next.groups.empty()) placements_.set(kind, std::make_shared<const kind_placement>(std::move(next)));
  }
}

}  // namespace posthorn
