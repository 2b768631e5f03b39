#include "cluster/succession/successions.hpp"

#include "base/fault_injection.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"
#include "cluster/recovery/recoveries.hpp"

#include <algorithm>

namespace posthorn::cluster {

namespace {

// Clients of the group wait for several of these steps.
constexpr std::chrono::milliseconds succession_tick{10};
constexpr std::chrono::milliseconds proposal_retry_pause{200};

template <class T>
bool is_listed(const std::vector<T>& all, const T& one) {
  return std::find(all.begin(), all.end(), one) != all.end();
}

// A recovery replaces a group with one successor, and a split with several.
bool was_recovered(const access_registry& access, group_id old) {
  std::set<group_id> successors;
  for (const auto& group : access.groups()) {
    auto found = std::ranges::find(group->ancestors, old);
    if (found == group->ancestors.end()) continue;
    successors.insert(++found == group->ancestors.end() ? group->id : *found);
  }
  return successors.size() == 1;
}

}  // namespace

successions::successions(parts with)
    : with_{with},
      splitter_{{with.node, with.network, with.members, with.groups, with.leads,
                 [this](succession_change step) { propose(std::move(step)); }}},
      backup_{{with.node, with.network, with.groups, with.store, with.data_directory}},
      replaced_count_{with.node.system.metrics().counter_singleton(
          "posthorn", "cluster-shards-replaced",
          "Replicas that this node has handed to the successors of a split or recovered shard.", "1", true)} {
  with_.schema.on_groups([this](const auto&) { on_groups(); });
  // A plan for a split changes no definition of a group.
  with_.schema.on_followed([this] { on_groups(); });
}

void successions::split(std::string name, std::uint32_t count, outcome done) {
  with_.schema.succeed({.name = std::move(name), .count = count}, std::move(done));
}

void successions::recover(group_id group, outcome done) {
  if (const auto allowed = with_.queues.may_recover(group); !allowed) return done(allowed.error());
  with_.schema.succeed({succession_change::step::recover, {group}}, std::move(done));
}

bool successions::may_take_copy(group_id group) const {
  if (to_clear_.contains(group)) return false;
  const auto access = with_.node.access->snapshot();
  const auto* const record = access->find_group(group);
  if (record != nullptr) {
    const auto is_cleared = [this](group_id old) { return cleared_.contains(old); };
    if (record->survivor || !std::all_of(record->ancestors.begin(), record->ancestors.end(), is_cleared))
      return false;
    if (record->kinds.empty()) return true;
  }
  // This node may have reported the seal, even if its metadata does not show that yet.
  return with_.store.stored_index(group) == 0 || !with_.leads.is_sealed(group);
}

void successions::on_groups() {
  const auto access = with_.node.access->snapshot();
  if (std::exchange(seen_version_, access->version()) == access->version()) return;
  for (const auto& group : access->groups()) {
    for (const auto old : group->ancestors) {
      if (!cleared_.contains(old)) to_clear_.insert(old);
    }
  }
  if (!std::exchange(is_armed_, true)) with_.network.post([this] { go_on(); });
}

void successions::go_on() {
  const auto access = with_.node.access->snapshot();
  const auto groups = access->groups();
  // The next tick is set first, so that an exception does not end the work.
  is_armed_ = !to_clear_.empty() || std::any_of(groups.begin(), groups.end(),
                                                [](const auto& one) { return one->is_being_replaced(); });
  if (is_armed_) with_.network.after(succession_tick, [this] { go_on(); });
  for (const auto old : to_clear_) {
    if (!in_store_.contains(old) && with_.groups.has_stopped(old)) clear(old, access);
  }
  for (const auto& group : groups) {
    if (group->is_being_replaced() && !is_listed(group->ready, with_.node.number)) report_if_final(*group);
  }
  splitter_.go_on(*access);
}

bool successions::has_final_content(const group_record& group) const {
  const bool has_ended = group.survivor
                             ? *group.survivor == with_.node.number && with_.groups.has_stopped(group.id)
                             : with_.leads.is_sealed(group.id);
  return has_ended && with_.groups.end_of(group.id).has == replica_end::content::whole &&
         (group.survivor || !with_.store.damaged_groups().contains(group.id));
}

void successions::report_if_final(const group_record& group) {
  const auto id = group.id;
  if (in_store_.contains(id) || proposed_.contains(id) || !has_final_content(group)) return;
  if (written_.erase(id) != 0) {
    fault_site("split.reporting");
    return propose({.what = succession_change::step::report,
                    .groups = {id},
                    .leads = with_.groups.leader_of(id) == with_.node.number});
  }
  // The lost majority may have committed the rest of the log, and confirmed it.
  if (group.survivor) {
    const auto end = with_.groups.end_of(id);
    for (const auto& change : end.changes) with_.store.carry_out(id, end.carried, change);
  }
  in_store_.insert(id);
  with_.store.write_out(id, [this, id, survivor = group.survivor] {
    in_store_.erase(id);
    const auto access = with_.node.access->snapshot();
    if (const auto* const now = access->find_group(id); now != nullptr && now->survivor == survivor)
      written_.insert(id);
  });
}

void successions::propose(succession_change step) {
  const auto group = step.groups.front();
  if (!proposed_.insert(group).second) return;
  with_.schema.succeed(std::move(step), [this, group](const result<bool>& has_changed) {
    with_.network.after(has_changed && *has_changed ? succession_tick : proposal_retry_pause,
                        [this, group] { proposed_.erase(group); });
  });
}

bool successions::founds(const group_record& group) const {
  const auto members = with_.members.members();
  const auto* const self = members->find(with_.node.number);
  const auto own = self != nullptr ? self->store.value : 0;
  return (is_listed(group.founders, own) || is_listed(group.learners, own)) &&
         with_.groups.awaits_adoption(group.id);
}

void successions::clear(group_id old, const std::shared_ptr<const access_registry>& access) {
  group_succession plan{.from = old};
  for (const auto& group : access->groups()) {
    if (!is_listed(group->ancestors, old)) continue;
    if (group->ancestors.back() != old || !founds(*group)) {
      plan.is_partial = true;
      continue;
    }
    plan.to.successors.push_back({group->id, group->range});
    for (const auto& kind : group->kinds)
      plan.to.keys[kind] = group->is_shard() ? group->keys.at(kind) : shard_key{};
  }
  // A simulation has no other threads.
  const bool may_have_more = plan.to.successors.empty() && with_.store.stored_index(old) != 0 &&
                             with_.node.simulated == nullptr && was_recovered(*access, old);
  if (may_have_more && !backup_.save(old)) return;
  const auto name = "Raft group " + std::to_string(old.value);
  in_store_.insert(old);
  const auto on_cleared = [this, old] {
    in_store_.erase(old);
    to_clear_.erase(old);
    cleared_.insert(old);
  };
  if (plan.to.successors.empty()) {
    if (with_.store.stored_index(old) != 0)
      with_.node.log(node_context::severity::warning,
                     name + " was split or recovered without this node, whose replica is erased");
    return with_.store.erase(old, on_cleared);
  }
  fault_site("split.passing_on");
  with_.store.pass_on(plan, [this, name, on_cleared, successors = plan.to.successors,
                             was_damaged = with_.store.damaged_groups().contains(old)] {
    on_cleared();
    replaced_count_->inc();
    std::string ids;
    for (const auto& one : successors) {
      ids += ' ' + std::to_string(one.id.value);
      if (was_damaged) with_.store.mark_damaged(one.id, "it has the content of the damaged " + name);
    }
    with_.node.log(node_context::severity::info,
                   "the actors of " + name + " now belong to its successors:" + ids);
  });
}

}  // namespace posthorn::cluster
