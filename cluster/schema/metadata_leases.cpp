#include "cluster/schema/metadata_leases.hpp"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

namespace posthorn::cluster {

std::size_t voter_count(const roster& all) noexcept {
  return static_cast<std::size_t>(
      std::count_if(all.members.begin(), all.members.end(), [](const member& one) { return one.votes; }));
}

std::uint64_t lease_floors::of(node_number node) const {
  const auto found = listed.find(node);
  return found != listed.end() ? found->second : others;
}

void metadata_leases::expire(peer& one, time now) {
  for (; !one.given.empty() && one.given.front().until <= now; one.given.pop_front())
    one.overdue = one.given.front().index;
}

bool metadata_leases::grant(node_number to, std::uint64_t applied, time now) {
  auto& one = peers_[to];
  expire(one, now);
  if (one.followed < one.overdue) return false;
  if (!one.given.empty() && one.given.back().index == applied) one.given.pop_back();
  one.given.push_back({now + grant_time, applied});
  return true;
}

void metadata_leases::on_released(node_number by) { peers_[by].given.clear(); }

lease_floors metadata_leases::floors(std::uint64_t applied, time now) {
  // The grants of the process that ran before this one are unknown.
  if (now < started_at_ + grant_time) return {};
  lease_floors out{applied};
  for (auto& [number, one] : peers_) {
    expire(one, now);
    if (one.given.empty()) continue;
    if (const auto lowest = std::max(one.followed, one.given.front().index); lowest < applied)
      out.listed[number] = lowest;
  }
  return out;
}

void metadata_leases::on_granted(node_number by, time asked_at, std::uint64_t index) {
  auto& received = peers_[by].received;
  // A grant that ended before this one was requested is of no use any more.
  while (!received.empty() && received.front().until <= asked_at) received.pop_front();
  received.push_back({asked_at + lease_time, index});
}

metadata_leases::time metadata_leases::held_until(const roster& all, std::uint64_t followed) {
  std::vector<time> ends;
  for (const auto& voter : all.members) {
    if (!voter.votes) continue;
    if (voter.number == all.self) {
      ends.push_back(time::max());
      continue;
    }
    auto& one = peers_[voter.number];
    for (; !one.received.empty() && one.received.front().index <= followed; one.received.pop_front())
      one.usable_until = std::max(one.usable_until, one.received.front().until);
    ends.push_back(one.usable_until);
  }
  if (ends.empty()) return {};
  std::sort(ends.begin(), ends.end(), std::greater{});
  return ends[majority_of(all) - 1];
}

void metadata_leases::on_followed(node_number node, std::uint64_t index) {
  auto& one = peers_[node];
  one.followed = std::max(one.followed, index);
}

void metadata_leases::on_floors(node_number voter, lease_floors reported) {
  peers_[voter].floors = std::move(reported);
}

bool metadata_leases::is_everywhere(const roster& all, std::uint64_t index) const {
  // Every majority contains one of this many voters.
  const auto needed = voter_count(all) + 1 - majority_of(all);
  return std::all_of(all.members.begin(), all.members.end(), [&](const member& holder) {
    if (holder.number == all.self || holder.is_standby) return true;
    if (const auto its = peers_.find(holder.number); its != peers_.end() && its->second.followed >= index)
      return true;
    std::size_t count = 0;
    for (const auto& [number, one] : peers_) {
      const auto* voter = all.find(number);
      if (voter != nullptr && voter->votes && number != holder.number &&
          one.floors.of(holder.number) >= index)
        ++count;
    }
    return count >= needed;
  });
}

}  // namespace posthorn::cluster
