#include "durable/workflows/run_problems.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workflows/run_history.hpp"

namespace posthorn::workflows {

void find_failed_compensations(const node_context& node, std::vector<problem>& out) {
  std::vector<std::string> kinds;
  node.actors->each_kind([&kinds](const actor_kind& kind, const kind_stats&) {
    if (kind.is_workflow) kinds.push_back(kind.name);
  });
  if (kinds.empty()) return;
  std::vector<group_id> led;
  for (const auto& [group, lead] : node.actors->leads_with_kinds()) led.push_back(group);
  for (const auto& kind : kinds) {
    const auto paths = node.store.select_actors({.prefix = actor_registry::path_of(kind) + '/',
                                                 .count_max = 1000,
                                                 .index = std::string{requests::run_problem_index},
                                                 .value = std::string{requests::compensation_failed},
                                                 .accepts = node.actors->is_in(led)});
    if (!paths || paths->empty()) continue;
    const auto name = actor_registry::name_of(paths->front());
    const auto stored = node.actors->state_of(name);
    const auto run = stored && *stored ? record_in((*stored)->state) : run_record{};
    out.push_back({problem_kind::compensation_failed, paths->front(),
                   "the run " + in_quotes(name) + " is not fully undone: " + run.warning, run.ended_at,
                   paths->size()});
  }
}

}  // namespace posthorn::workflows
