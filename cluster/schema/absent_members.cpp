#include "cluster/schema/absent_members.hpp"

#include "cluster/schema/metadata_leases.hpp"

#include <cstddef>

namespace posthorn::cluster {

void absent_members::pass_time(const roster& all, time passed, const node_test& is_up) {
  std::erase_if(silences_, [&all](const auto& one) { return all.find(one.first) == nullptr; });
  std::erase_if(reports_, [&is_up](const auto& one) { return !is_up(one.first); });
  for (const auto& one : all.members) {
    if (one.number == all.self || one.is_standby) continue;
    auto& its = silences_[one.number];
    its.length += passed;
    its.is_down = !is_up(one.number);
  }
}

void absent_members::on_heard(node_number node) { silences_.erase(node); }

std::set<node_number> absent_members::absent() const {
  std::set<node_number> out;
  for (const auto& [number, one] : silences_) {
    if (one.is_down && one.length >= down_after_ + removal_delay) out.insert(number);
  }
  return out;
}

std::set<node_number> absent_members::absent_for_majority(const roster& all) const {
  auto out = absent();
  std::erase_if(out, [&](node_number node) {
    std::size_t count = 0;
    for (const auto& voter : all.members) {
      const auto report = reports_.find(voter.number);
      const bool agrees =
          voter.number == all.self || (report != reports_.end() && report->second.contains(node));
      if (voter.votes && agrees) ++count;
    }
    return count < majority_of(all);
  });
  return out;
}

bool absent_members::is_cut_off(const roster& all, const node_test& has_stopped) const {
  std::size_t count = 0;
  for (const auto& [number, one] : silences_) {
    const auto* voter = all.find(number);
    if (voter != nullptr && voter->votes && one.is_down && one.length >= down_after_ && !has_stopped(number))
      ++count;
  }
  return count >= majority_of(all);
}

std::map<std::string, std::vector<queue_ptr>> transient_queues_of(const schema_image& image,
                                                                  const std::set<node_number>& nodes) {
  std::map<std::string, std::vector<queue_ptr>> out;
  for (const auto& vhost : image.vhosts) {
    vhost.second.where.for_each_queue([&](const queue_ptr& queue) {
      if (queue->of_actor || (queue->durable && !queue->owner)) return;
      if (nodes.contains(home_of(queue->id)) || (queue->owner && nodes.contains(node_of(*queue->owner))))
        out[vhost.first].push_back(queue);
    });
  }
  return out;
}

}  // namespace posthorn::cluster
