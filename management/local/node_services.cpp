// The part of `node_durable` that describes services and the failures of their actors.
#include "management/local/node_durable.hpp"

#include "base/stack_trace.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/telemetry/problems.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/failed_attempts.hpp"

#include <array>
#include <map>
#include <utility>

namespace posthorn {
namespace {

constexpr std::array failure_problems{problem_kind::workflow_stopped, problem_kind::failing};

// Keeps the first failure of each kind, state and reason, and counts the others.
struct failure_groups {
  static constexpr std::size_t count_max = 20;

  void add(http::actor_failure one) {
    const auto key = one.actor.substr(0, one.actor.find('/')) + ' ' + one.state + ' ' + kernel_of(one.reason);
    if (const auto known = places.find(key); known != places.end()) {
      ++listed[known->second].actor_count;
    } else if (listed.size() < count_max) {
      places.emplace(key, listed.size());
      listed.push_back(std::move(one));
    }
  }

  std::vector<http::actor_failure> listed;
  std::map<std::string, std::size_t> places;
};

}  // namespace

std::vector<http::program_kind> node_durable::list_program_kinds() const {
  std::vector<http::program_kind> out;
  const node_context* const node = node_;
  if (node == nullptr) return out;
  node->actors->each_kind([&out](const actor_kind& kind, const kind_stats&) {
    if (!kind.served && kind.shards.is_sharded() && !is_internal_actor(kind.name))
      out.push_back({kind.name, kind.shards.service, kind.release});
  });
  for (auto& kind : out) kind.shards_led = node->actors->led_shard_count(kind.name);
  return out;
}

std::optional<http::actor_failure> node_durable::failure_of(const std::string& actor) const {
  const node_context* const node = node_;
  if (node == nullptr) return std::nullopt;
  for (const auto what : failure_problems) {
    if (const auto found = node->problems.find(std::array{what}, actor_registry::path_of(actor))) {
      return http::actor_failure{actor, found->reason, found->stack, found->since,
                                 what == problem_kind::failing ? "failing" : "stopped"};
    }
  }
  return std::nullopt;
}

std::vector<http::actor_failure> node_durable::list_failures(const std::set<std::string>& kinds) const {
  // A failed attempt stays known after the step has succeeded. This covers the longest default back-off.
  constexpr std::int64_t step_failure_age_max = 900'000;
  const node_context* const node = node_;
  if (node == nullptr) return {};
  failure_groups out;
  const auto prefix = actor_registry::path_of("");
  for (const auto what : failure_problems) {
    for (const auto& one : node->problems.of(what)) {
      if (!one.path.starts_with(prefix)) continue;
      const std::string name{actor_registry::name_of(one.path)};
      if (!kinds.contains(name.substr(0, name.find('/')))) continue;
      if (auto failure = failure_of(name)) out.add(std::move(*failure));
    }
  }
  for (const auto& one :
       node->actors->step_failures().thrown_in(kinds, node->clock.date() - step_failure_age_max)) {
    const auto reason = without_stack(one.reason);
    out.add({one.run, reason, one.reason.substr(reason.size()), one.at, "step_failed"});
  }
  return std::move(out.listed);
}

std::map<std::string, http::open_runs_count> node_durable::count_open_runs(
    const std::set<std::string>& workflows) {
  // The other nodes wait two seconds for a response.
  const auto deadline = release_runs::clock::now() + std::chrono::milliseconds{500};
  std::map<std::string, http::open_runs_count> out;
  const node_context* const node = node_;
  if (node == nullptr) return out;
  for (const auto& kind : workflows) {
    if (auto counted = release_runs_.count(*node, kind, deadline)) out.emplace(kind, std::move(*counted));
  }
  return out;
}

}  // namespace posthorn
