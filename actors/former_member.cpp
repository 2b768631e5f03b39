#include "actors/former_member.hpp"

#include "access/access_record.hpp"

#include <deque>
#include <memory>
#include <vector>

namespace posthorn {

result<void> forget_groups(store& in, recovered_store& recovered) {
  std::vector<access_record> erased;
  const auto is_group = [](const access_record& one) { return one.name.starts_with(record_kind::group); };
  for (const auto& one : recovered.access) {
    if (is_group(one)) erased.push_back({one.name, std::nullopt});
  }
  std::erase_if(recovered.access, is_group);
  std::deque<topology::changes> changes;
  std::vector<topology_write> writes;
  for (auto& [name, vhost] : recovered.vhosts) {
    auto& its = changes.emplace_back();
    for (auto& queue : vhost.queues) {
      if (queue.group == group_id{}) continue;
      queue.group = {};
      its.emplace_back(queue_added{std::make_shared<const queue_definition>(queue)});
    }
    if (!its.empty()) writes.push_back({name, its});
  }
  if (erased.empty() && writes.empty()) return {};
  return in.commit({.topologies = writes, .access = erased});
}

}  // namespace posthorn
