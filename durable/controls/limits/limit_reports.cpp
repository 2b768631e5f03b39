#include "durable/controls/limits/limit_reports.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/controls/limits/limit_state.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/stored_actors.hpp"

namespace posthorn::permits {
namespace {

struct limit_report {
  std::string name;
  std::int64_t changed_at, paused, running, waiting, started, expired;
};

std::vector<limit_report> led_limits(const node_context& node, bool only_paused) {
  std::vector<limit_report> out;
  if (const auto group = shards_of(node).group_of(limit_kind);
      group != group_id{} && !shards_of(node).lead_of(group))
    return out;
  const auto access = node.access->snapshot();
  for (const auto& name : access->definition_names(limit_kind)) {
    const auto definition = access->find_definition(limit_kind, name);
    const bool is_paused = rule_in(definition->value).is_paused;
    if (only_paused && !is_paused) continue;
    const auto stored = stored_actors_of(node).state_of(actor_of_limit(name));
    if (!stored || !*stored) continue;
    const auto state = state_in(control::object_in((*stored)->state));
    out.push_back({name, definition->revision, is_paused ? 1 : 0, state.total.running,
                   state.total.waiting + state.total.offered, state.started, state.expired});
  }
  return out;
}

}  // namespace

void add_limit_metrics(const node_context& node, metrics_text& out) {
  const auto all = led_limits(node, /*only_paused=*/false);
  if (all.empty()) return;
  const auto add = [&](std::string_view family, std::string_view type, std::string_view help,
                       std::int64_t limit_report::*field) {
    out.begin(family, type, help);
    for (const auto& one : all) out.add(static_cast<std::uint64_t>(one.*field), {{"limit", one.name}});
  };
  add("posthorn_call_limit_running", "gauge", "Attempts that hold a permit of a call limit.",
      &limit_report::running);
  add("posthorn_call_limit_waiting", "gauge", "Calls that wait for a permit.", &limit_report::waiting);
  add("posthorn_call_limit_paused", "gauge", "1 if the call limit is paused, otherwise 0.",
      &limit_report::paused);
  add("posthorn_call_limit_started_total", "counter", "Attempts that have got a permit.",
      &limit_report::started);
  add("posthorn_call_limit_expired_total", "counter", "Permits whose lease was not renewed.",
      &limit_report::expired);
}

void find_limit_problems(const node_context& node, std::vector<problem>& out) {
  for (const auto& one : led_limits(node, /*only_paused=*/true)) {
    if (one.waiting == 0) continue;
    out.push_back({problem_kind::limit_paused, actor_directory::path_of(actor_of_limit(one.name)),
                   "calls wait, because the limit " + in_quotes(one.name) + " is paused", one.changed_at,
                   static_cast<std::uint64_t>(one.waiting)});
  }
}

}  // namespace posthorn::permits
