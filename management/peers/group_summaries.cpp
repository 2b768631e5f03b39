#include "management/peers/group_summaries.hpp"

#include "cluster/groups/journal_groups.hpp"

#include <algorithm>

namespace posthorn::peers {

std::vector<http::group_summary> group_summaries(cluster::cluster_node& part,
                                                 const std::function<bool(node_number)>& is_running) {
  const auto roster = part.group().members();
  std::vector<http::group_summary> out;
  for (const auto& group : part.groups().figures()) {
    auto& shown = out.emplace_back(http::group_summary{group.id, group.leader, group.term, group.committed});
    shown.lease_seconds = std::chrono::duration<double>{group.lease_time}.count();
    shown.wants_copies = group.wants_copies;
    const bool leads = group.leader == roster->self;
    for (const auto& one : group.replicas) {
      const auto* const member = roster->find(one.node);
      const bool runs = one.node == roster->self || (leads ? one.answers : is_running(one.node));
      shown.replicas.push_back({one.node, member != nullptr ? member->name : "", one.votes,
                                member != nullptr && runs, one.is_behind, one.gets_copy, one.lag});
    }
    std::stable_sort(shown.replicas.begin(), shown.replicas.end(),
                     [](const auto& a, const auto& b) { return a.name < b.name; });
  }
  return out;
}

}  // namespace posthorn::peers
