#include "cluster/standby/recovery_point.hpp"

#include <algorithm>

namespace posthorn::cluster {

void recovery_point::define(const std::set<group_id>& groups) {
  std::erase_if(tracks_,
                [&](const auto& one) { return one.first != group_id{} && !groups.contains(one.first); });
  // The schema of that moment did not have the group, so nothing of it is lacking up to then.
  const auto before = tracks_.at({}).reached;
  for (const auto group : groups) tracks_.try_emplace(group, track{before});
}

void recovery_point::on_mark(group_id group, std::uint64_t committed, time moment) {
  const auto found = tracks_.find(group);
  if (found == tracks_.end()) return;
  auto& open = found->second.open;
  if (!open.empty() && moment <= open.back().moment) return;
  if (!open.empty() && (open.back().committed >= committed || open.size() >= open_marks_max)) open.pop_back();
  open.push_back({committed, moment});
}

void recovery_point::on_held(group_id group, std::optional<std::uint64_t> index) {
  const auto found = tracks_.find(group);
  if (found == tracks_.end()) return;
  auto& [reached, open] = found->second;
  if (!index) return reached.reset();
  for (; !open.empty() && open.front().committed <= *index; open.pop_front())
    reached = std::max(reached.value_or(time::min()), open.front().moment);
}

std::optional<recovery_point::time> recovery_point::moment(const std::set<group_id>& left_out) const {
  auto oldest = time::max();
  for (const auto& [group, its] : tracks_) {
    if (left_out.contains(group)) continue;
    if (!its.reached) return std::nullopt;
    oldest = std::min(oldest, *its.reached);
  }
  return oldest;
}

}  // namespace posthorn::cluster
