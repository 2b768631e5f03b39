#include "durable/workflows/run_problems.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/run_waits.hpp"

namespace posthorn::workflows {

void find_run_problems(const node_context& node, std::vector<problem>& out) {
  std::vector<std::string> kinds;
  node.actors->each_kind([&kinds](const actor_kind& kind, const kind_stats&) {
    if (kind.is_workflow) kinds.push_back(kind.name);
  });
  if (kinds.empty()) return;
  std::vector<group_id> led;
  for (const auto& [group, lead] : node.actors->leads_with_kinds()) led.push_back(group);
  const auto find = [&](const std::string& kind, problem_kind what, std::string_view value) {
    const auto paths = node.store.select_actors({.prefix = actor_registry::path_of(kind) + '/',
                                                 .count_max = 1000,
                                                 .index = std::string{requests::run_problem_index},
                                                 .value = std::string{value},
                                                 .accepts = node.actors->is_in(led)});
    if (!paths || paths->empty()) return;
    const auto name = actor_registry::name_of(paths->front());
    const auto stored = node.actors->state_of(name);
    const auto run = stored && *stored ? record_in((*stored)->state) : run_record{};
    const auto which = "the run " + in_quotes(name);
    if (what == problem_kind::compensation_failed) {
      out.push_back({what, paths->front(), which + " is not fully undone: " + run.warning, run.ended_at,
                     paths->size()});
    } else if (!run.lost_steps.empty()) {
      out.push_back({what, paths->front(),
                     which + " waits at step " + std::to_string(run.lost_steps.front()) +
                         " for a reply that a promotion, restore or recovery may have lost",
                     run.started_at, paths->size()});
    }
  };
  for (const auto& kind : kinds) {
    find(kind, problem_kind::compensation_failed, requests::compensation_failed);
    find(kind, problem_kind::reply_lost, reply_lost);
  }
}

}  // namespace posthorn::workflows
