#include "cluster/groups/leader_choice.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::cluster {
namespace {

// Compares only the kinds that both programs have.
bool is_nowhere_lower(const program_kinds& other, const program_kinds& leader,
                      std::uint32_t kind_version::*number) {
  return std::all_of(leader.begin(), leader.end(), [&](const auto& own) {
    const auto found = other.find(own.first);
    return found == other.end() || found->second.*number >= own.second.*number;
  });
}

bool reads_all(const program_kinds& program, const std::map<std::string, std::uint64_t>& stored) {
  return std::all_of(stored.begin(), stored.end(), [&](const auto& state) {
    const auto found = program.find(state.first);
    return found != program.end() && found->second.schema_version >= state.second;
  });
}

template <class Condition>
const leader_candidate* best_candidate(const std::vector<leader_candidate>& all, const Condition& qualifies) {
  const auto rank = [](const leader_candidate& one) { return std::pair{one.kinds.size(), one.is_fit}; };
  const leader_candidate* best = nullptr;
  for (const auto& one : all) {
    if (one.can_lead && qualifies(one) && (best == nullptr || rank(one) > rank(*best))) best = &one;
  }
  return best;
}

}  // namespace

program_kinds restricted_to(const program_kinds& all, const std::vector<std::string>& kinds) {
  program_kinds out;
  for (const auto& kind : kinds) {
    if (const auto found = all.find(kind); found != all.end()) out.insert(*found);
  }
  return out;
}

bool can_replace(const program_kinds& other, const program_kinds& leader) {
  return other.size() >= leader.size() && is_nowhere_lower(other, leader, &kind_version::schema_version);
}

bool is_up_to_date(const program_kinds& other, const program_kinds& leader) {
  return can_replace(other, leader) && is_nowhere_lower(other, leader, &kind_version::release);
}

std::optional<leader_choice> choose_leader(const program_kinds& leader,
                                           const std::map<std::string, std::uint64_t>& stored,
                                           const std::vector<leader_candidate>& others,
                                           std::size_t voter_count) {
  using reason = leader_choice::reason;
  const auto reads_more = [&](const leader_candidate& one) {
    return !stored.empty() && reads_all(one.kinds, stored) &&
           is_nowhere_lower(one.kinds, leader, &kind_version::schema_version);
  };
  if (const auto* best = best_candidate(others, reads_more)) return {{best->node, reason::newer_state}};

  const auto has_more = [&](const leader_candidate& one) {
    return one.kinds.size() > leader.size() && can_replace(one.kinds, leader);
  };
  if (const auto* best = best_candidate(others, has_more)) return {{best->node, reason::more_kinds}};

  // Waiting for a majority keeps the first upgraded node from taking every shard.
  const auto is_newer = [&](const leader_candidate& one) {
    return one.votes && is_up_to_date(one.kinds, leader) && !is_up_to_date(leader, one.kinds);
  };
  if (2 * static_cast<std::size_t>(std::count_if(others.begin(), others.end(), is_newer)) <= voter_count)
    return std::nullopt;
  const auto* best =
      best_candidate(others, [&](const leader_candidate& one) { return one.is_fit && is_newer(one); });
  if (best == nullptr) return std::nullopt;
  return {{best->node, reason::newer_release}};
}

}  // namespace posthorn::cluster
