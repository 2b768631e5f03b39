#include "management/local/led_actors.hpp"

#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/scheduler/shared_scheduler.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn {

bool is_listed_actor(std::string_view name, std::string_view prefix) {
  return !is_internal_actor(name) || is_internal_actor(prefix);
}

result<std::vector<std::string>> listed_actor_names(const node_context& node, actor_selection which) {
  auto names = node.actors->names(which);
  if (!names) return names;
  const auto hidden = std::find_if(names->begin(), names->end(), [&which](const std::string& name) {
    return !is_listed_actor(name, which.prefix);
  });
  if (hidden == names->end()) return names;
  // There may be millions, so the page goes on after the whole kind: '0' follows '/'.
  which.after = hidden->substr(0, hidden->find('/')) + '0';
  names->erase(hidden, names->end());
  which.count_max -= names->size();
  const auto rest = listed_actor_names(node, which);
  if (!rest) return rest.error();
  names->insert(names->end(), rest->begin(), rest->end());
  return names;
}

result<std::vector<std::string>> led_actor_names(const node_context& node, const actor_selection& which) {
  if (node.others == nullptr) return listed_actor_names(node, which);
  std::vector<std::string> prefixes;
  node.actors->each_kind(
      [&prefixes](const actor_kind& kind, const kind_stats&) { prefixes.push_back(kind.name + '/'); });
  std::sort(prefixes.begin(), prefixes.end());
  std::vector<std::string> out;
  for (const auto& prefix : prefixes) {
    if (out.size() == which.count_max) break;
    if (!prefix.starts_with(which.prefix) && !which.prefix.starts_with(prefix)) continue;
    if (!is_listed_actor(prefix, which.prefix)) continue;
    const auto groups = led_groups_of(node, prefix.substr(0, prefix.size() - 1));
    if (groups.empty()) continue;
    auto part = which;
    part.prefix = std::max(prefix, which.prefix);
    part.count_max -= out.size();
    auto names = node.actors->names(std::move(part), groups);
    if (!names) return names.error();
    std::move(names->begin(), names->end(), std::back_inserter(out));
  }
  return out;
}

led_actor_counts::census led_actor_counts::count(const node_context& node, const std::string& kind,
                                                 const std::string& state) {
  // The other nodes wait two seconds for a response.
  constexpr std::chrono::milliseconds time_max{500};
  constexpr std::size_t page_size = 1000;
  const auto begun = std::chrono::steady_clock::now();
  census out{led_groups_of(node, kind)};
  if (out.led.empty()) return out;
  {
    const std::lock_guard guard{mutex_};
    const auto found = known_.find({kind, state});
    if (found != known_.end() && found->second.led == out.led && begun < found->second.valid_until)
      return found->second;
  }
  actor_selection page{kind + '/', {}, page_size};
  if (!state.empty())
    page.index =
        state == requests::compensation_failed ? requests::run_problem_index : requests::run_state_index;
  page.value = state;
  const auto access = node.access->snapshot();
  out.all.is_exact = false;
  while (!out.all.is_exact && out.all.count < (state.empty() ? actors_max : runs_max) &&
         std::chrono::steady_clock::now() < begun + time_max) {
    // After a change of leader, the index is not ready for a moment.
    const auto names = node.actors->names(page, out.led);
    if (!names) break;
    if (state.empty()) {
      for (const auto& name : *names) ++out.by_group[access->group_of_actor(name)];
    }
    out.all.count += names->size();
    out.all.is_exact = names->size() < page_size;
    if (!names->empty()) page.after = names->back();
  }
  out.valid_until = begun + std::chrono::milliseconds{static_cast<std::int64_t>(out.all.count)};
  // Large states take longer to read.
  if (out.all.count >= page_size)
    out.valid_until = std::max(out.valid_until, begun + 100 * (std::chrono::steady_clock::now() - begun));
  const std::lock_guard guard{mutex_};
  known_.insert_or_assign({kind, state}, out);
  return out;
}

std::vector<http::shard_load> led_actor_counts::of_shards(const node_context& node,
                                                          const std::vector<std::uint64_t>& groups) {
  const auto access = node.access->snapshot();
  std::map<std::string, census> by_kind;
  std::vector<http::shard_load> out;
  for (const auto& [group, lead] : node.actors->leads_with_kinds()) {
    if (std::find(groups.begin(), groups.end(), group.value) == groups.end()) continue;
    http::shard_load load{group.value, node.actors->turns_in(group)};
    for (const auto& kind : access->kinds_of(group)) {
      if (!by_kind.contains(kind)) by_kind.emplace(kind, count(node, kind, {}));
      auto& counted = by_kind.at(kind);
      load.actors.count += counted.by_group[group];
      load.actors.is_exact = load.actors.is_exact && counted.all.is_exact;
    }
    out.push_back(load);
  }
  return out;
}

std::vector<http::workflow_summary> led_actor_counts::of_workflows(const node_context& node) {
  std::vector<http::workflow_summary> out;
  node.actors->each_kind([&out](const actor_kind& kind, const kind_stats&) {
    if (kind.is_workflow) out.push_back({kind.name});
  });
  const auto stopped = node.problems.of(problem_kind::workflow_stopped);
  const auto loads = node.actors->scheduler().loads();
  for (auto& workflow : out) {
    for (const auto* state :
         {"running", "compensating", "completed", "failed", "cancelled", "terminated", "compensation_failed"})
      workflow.runs[state] = count(node, workflow.name, state).all;
    auto& stopped_count = workflow.runs["stopped"];
    const auto prefix = actor_registry::path_of(workflow.name) + '/';
    for (const auto& one : stopped) {
      if (one.path.starts_with(prefix) && ++stopped_count.count <= http::workflow_summary::stopped_max)
        workflow.stopped.push_back({std::string{actor_registry::name_of(one.path)}, one.reason, one.since});
    }
    // The list of problems has a limit.
    if (const auto load = std::ranges::find(loads, workflow.name, &kind_load::kind);
        load != loads.end() && node.problems.has_overflowed())
      stopped_count.count = std::max(stopped_count.count, load->stopped);
  }
  return out;
}

}  // namespace posthorn
