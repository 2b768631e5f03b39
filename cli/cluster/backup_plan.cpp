#include "cli/cluster/backup_plan.hpp"

#include "access/access_registry.hpp"
#include "access/group_record.hpp"
#include "base/readable_text.hpp"
#include "persist/tools/backup_pieces.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace posthorn {
namespace {

// The names of queues, exchanges and kinds of actors, by where they live.
struct cluster_residents {
  std::map<node_number, std::vector<std::string>> of_node;
  std::map<group_id, std::vector<std::string>> of_group;
};

cluster_residents residents_in(const copied_definitions& definitions, const access_registry& access,
                               const std::vector<backup_member>& members) {
  cluster_residents out;
  for (const auto& [name, vhost] : definitions.vhosts) {
    const auto where = name == "/" ? std::string{} : " in " + in_quotes(name);
    for (const auto& one : vhost.queues) {
      (one.group == group_id{} ? out.of_node[home_of(one.id)] : out.of_group[one.group])
          .push_back("queue " + in_quotes(one.name) + where);
    }
    for (const auto& one : vhost.exchanges) {
      if (one.id == mailbox_id{}) continue;
      (one.group == group_id{} ? out.of_node[home_of(one.id)] : out.of_group[one.group])
          .push_back("exchange " + in_quotes(one.name) + where);
    }
  }
  for (const auto& member : members) {
    for (const auto& kind : access.kinds_without_group(member.number))
      out.of_node[member.number].push_back("actors " + in_quotes(kind));
  }
  for (const auto& group : access.groups()) {
    auto& its = out.of_group[group->id];
    for (const auto& kind : group->kinds) its.push_back("actors " + in_quotes(kind));
  }
  return out;
}

std::string sorted_and_joined(std::vector<std::string> names) {
  std::sort(names.begin(), names.end());
  std::string out;
  for (const auto& one : names) out += (out.empty() ? "" : ", ") + one;
  return out;
}

// Gives the index of a member that leads the group, or else of the one whose replica is furthest.
std::optional<std::size_t> best_source(const std::vector<backup_member>& members, group_id group) {
  std::optional<std::size_t> out;
  std::pair best{false, std::uint64_t{0}};
  for (std::size_t i = 0; i < members.size(); ++i) {
    const auto found = members[i].replicas.find(group);
    if (found == members[i].replicas.end()) continue;
    if (const std::pair rank{found->second.leads, found->second.index}; rank > best) {
      best = rank;
      out = i;
    }
  }
  return out;
}

}  // namespace

result<backup_plan> plan_backup(const std::vector<backup_member>& members,
                                const copied_definitions& definitions) {
  access_registry access;
  for (const auto& one : definitions.access) {
    if (auto r = access.restore(one.name, one.text.value_or("")); !r) return corrupted(r.error().text);
  }
  auto residents = residents_in(definitions, access, members);
  backup_plan out;
  for (const auto& member : members) {
    auto& parts = out.parts.emplace_back();
    const auto& names = residents.of_node[member.number];
    if (member.has_snapshot) {
      parts = {std::string{notes_part}, std::string{own_part}};
    } else if (!names.empty()) {
      out.gaps.push_back("the node " + in_quotes(member.name) +
                         " does not respond, and it has the only copy of " + sorted_and_joined(names));
    }
  }
  for (const auto& [group, names] : residents.of_group) {
    const auto source = best_source(members, group);
    if (source) {
      out.parts[*source].push_back(std::to_string(group.value));
      ++out.group_count;
    }
    if (names.empty() || (source && members[*source].replicas.at(group).leads)) continue;
    out.leaderless.push_back(group);
    out.gaps.push_back(
        "group " + std::to_string(group.value) + " has no leader, and " +
        (source ? "its replica on " + in_quotes(members[*source].name) + " may lack the latest data of "
                : "no reachable node has the data of ") +
        sorted_and_joined(names));
  }
  return out;
}

}  // namespace posthorn
