#include "cluster/discovery/absences.hpp"

#include <algorithm>

namespace posthorn::cluster::discovering {

bool absences::on_listed(const std::vector<listed_node>& nodes, const roster& all,
                         const std::set<store_id>& running, time now) {
  auto before = std::exchange(since_, {});
  if (now - std::exchange(looked_at_, now) > gap_max) before.clear();
  const auto runs = [&](const member& one) { return one.number == all.self || running.contains(one.store); };
  const auto is_listed = [&](const member& one) {
    // A new pod may have got the address of one that is gone.
    const bool owns_address = std::none_of(all.members.begin(), all.members.end(), [&](const member& other) {
      return other.number != one.number && other.address == one.address && runs(other);
    });
    return std::any_of(nodes.begin(), nodes.end(), [&](const listed_node& entry) {
      return entry.name == short_name(one.name) || (owns_address && entry.address == one.address);
    });
  };
  if (const auto* self = all.find(all.self); self == nullptr || !is_listed(*self)) return false;
  for (const auto& one : all.members) {
    // No source lists a standby.
    if (!one.is_standby && !runs(one) && !is_listed(one))
      since_[one.number] = before.try_emplace(one.number, now).first->second;
  }
  return true;
}

std::optional<node_number> absences::overdue() const {
  for (const auto& [who, since] : since_) {
    if (looked_at_ - since >= forget_after_) return who;
  }
  return std::nullopt;
}

}  // namespace posthorn::cluster::discovering
