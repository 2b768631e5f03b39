// The gauges of each kind of durable actors. They cover the actors that this node leads, so the values of all
// nodes add up to the cluster's.
//
// Threads   any.
#pragma once

#include "mailbox/message/ids.hpp"

#include <caf/fwd.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace posthorn {

class metrics_text;
struct node_context;
struct problem;

struct kind_backlog {
  std::uint64_t waiting = 0;
  std::int64_t oldest_age = 0, standstill = 0;  // milliseconds
};

// Has an entry for each kind. It visits only the actors in memory, and adds the totals of the sleepers.
[[nodiscard]] std::map<std::string, kind_backlog, std::less<>> kind_backlogs(const node_context& node);
// The group 0 stands for actors that are not replicated.
[[nodiscard]] std::vector<group_id> led_groups_of(const node_context& node, const std::string& kind);

void add_kind_metrics(const node_context& node, metrics_text& out);
// Counts the failing and stopped actors for which the list of problems has no entry.
void find_unlisted_failures(const node_context& node, std::vector<problem>& out);
// A step that is a function fails outside of any turn. A count of 0 only creates the series.
void count_failed_steps(caf::actor_system& system, const std::string& kind, std::int64_t count);

}  // namespace posthorn
