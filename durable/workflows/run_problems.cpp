#include "durable/workflows/run_problems.hpp"

#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/stored_actors.hpp"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/run_waits.hpp"

namespace posthorn::workflows {

void find_run_problems(const node_context& node, std::vector<problem>& out) {
  std::vector<std::string> kinds;
  kinds_of(node).each_kind([&kinds](const actor_kind& kind, const kind_stats&) {
    if (kind.is_workflow) kinds.push_back(kind.name);
  });
  if (kinds.empty()) return;
  std::vector<group_id> led;
  for (const auto& [group, lead] : shards_of(node).leads_with_kinds()) led.push_back(group);
  const auto find = [&](const std::string& kind, problem_kind what, std::string_view value) {
    const auto paths = node.store.select_actors({.prefix = actor_directory::path_of(kind) + '/',
                                                 .count_max = 1000,
                                                 .index = std::string{requests::run_problem_index},
                                                 .value = std::string{value},
                                                 .accepts = shards_of(node).is_in(led)});
    if (!paths || paths->empty()) return;
    const auto name = actor_directory::name_of(paths->front());
    const auto stored = stored_actors_of(node).state_of(name);
    const auto run = stored && *stored ? record_in((*stored)->state) : run_record{};
    const auto which = "the run " + in_quotes(name);
    if (what == problem_kind::compensation_failed) {
      out.push_back({what, paths->front(), which + " is not fully undone: " + run.warning,
                     run.has_ended() ? run.ended_at : run.started_at, paths->size()});
    } else if (what == problem_kind::run_failed) {
      constexpr std::size_t reason_size_max = 300;
      out.push_back({what, paths->front(),
                     which + " has failed, and nobody has asked for its result: " +
                         std::string{cut_between_characters(without_stack(run.failure), reason_size_max)},
                     run.ended_at, paths->size()});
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
    find(kind, problem_kind::run_failed, unheard_failure);
  }
}

}  // namespace posthorn::workflows
