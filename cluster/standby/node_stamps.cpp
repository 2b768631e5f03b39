#include "cluster/standby/node_stamps.hpp"

#include "access/group_record.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replicas.hpp"

#include <algorithm>

namespace posthorn::cluster {

// The scrub reports a damaged record.
std::optional<log_stamp> applied_stamp(const node_context& node, group_id group) {
  const auto stored = node.store.replicas().record(receipts_of(group), stamp_record_key);
  return stored ? log_stamp::read(*stored) : std::nullopt;
}

node_stamps::node_stamps(parts with) : with_{with} {
  with_.groups.listen({.on_begun = [this](group_id group, std::uint64_t) { on_lead_begun(group); },
                       .on_committed = [this](group_id group) { on_committed(group); }});
  // The roster shows a new member only after its entry is applied.
  with_.schema.on_followed([this] {
    follow_metadata();
    with_.network.post([this] { follow_metadata(); });
  });
  with_.schema.on_groups([this](const std::vector<group_definition>& all) {
    follow_metadata();
    const std::lock_guard guard{mutex_};
    defined_.clear();
    for (const auto& one : all) defined_.insert(one.id);
  });
}

void node_stamps::enable() noexcept {
  if (heard_count_ == 0 && with_.node.faults.in_cluster != "standby_ignores_after") ++heard_count_;
}

std::string node_stamps::stamp() const {
  return has_standby_ && heard_count_ != 0 ? stamp_to_store() : std::string{};
}

std::string node_stamps::stamp_to_store() const {
  const std::lock_guard guard{mutex_};
  return clock_.encoded();
}

void node_stamps::hear(std::string_view stamp) {
  const auto heard = log_stamp::read(stamp);
  if (!heard) return;
  merge(*heard);
  ++heard_count_;
}

void node_stamps::merge(const log_stamp& other) {
  const std::lock_guard guard{mutex_};
  clock_.merge(other);
  // With newer metadata, an unknown group could be a new one instead of a removed one.
  if (clock_.metadata_index <= with_.schema.followed_index())
    std::erase_if(clock_.groups, [this](const auto& one) { return !defined_.contains(one.first); });
}

void node_stamps::follow_metadata() {
  const auto all = with_.group.members();
  if (!all) return;
  const std::lock_guard guard{mutex_};
  clock_.cluster = all->cluster.value;
  clock_.metadata_index = std::max(clock_.metadata_index, with_.schema.known_index());
  has_standby_ = std::ranges::any_of(all->members, &member::is_standby);
}

// A stamp that names an entry of the group must also cover what earlier leaders have heard.
void node_stamps::on_lead_begun(group_id group) {
  follow_metadata();
  if (const auto earlier = applied_stamp(with_.node, group)) {
    merge(*earlier);
    enable();
  }
  on_committed(group);
}

bool node_stamps::has_actors(group_id group) const {
  if (!with_.node.access) return false;
  const auto access = with_.node.access->snapshot();
  const auto* const record = access->find_group(group);
  return record != nullptr && !record->kinds.empty();
}

void node_stamps::on_committed(group_id group) {
  if (has_standby_ && heard_count_ == 0 && has_actors(group)) enable();
  const auto position = with_.groups.applied_position(group);
  const std::lock_guard guard{mutex_};
  clock_.metadata_index = std::max(clock_.metadata_index, with_.schema.known_index());
  clock_.raise(group, position);
}

}  // namespace posthorn::cluster
