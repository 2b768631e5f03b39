#include "durable/kinds/kind_metrics.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/scheduler/shared_scheduler.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <algorithm>

namespace posthorn {

namespace {

constexpr std::array failure_kinds{problem_kind::failing, problem_kind::unknown_type, problem_kind::unable};

std::string_view type_label_of(const actor_kind& kind) {
  if (is_internal_actor(kind.name)) return "internal";
  if (kind.is_workflow) return "workflow";
  return kind.is_activity() ? "activity" : "actor";
}

void add_kind_info(const node_context& node, metrics_text& out) {
  out.begin("posthorn_actor_kind_info", "gauge", "The type and the service of each kind of durable actors.");
  kinds_of(node).each_kind([&out](const actor_kind& kind, const kind_stats&) {
    const auto& service = kind.served ? kind.served->service : kind.shards.service;
    out.add(1, {{"kind", kind.name}, {"type", type_label_of(kind)}, {"service", service}});
  });
}

void add_scheduler_metrics(const node_context& node, metrics_text& out) {
  auto& scheduler = scheduler_of(node);
  const auto loads = scheduler.loads();
  const auto by_kind = [&](std::string_view family, std::string_view help, const auto& value_of) {
    out.begin(family, "gauge", help);
    for (const auto& one : loads) out.add(std::uint64_t{value_of(one)}, {{"kind", one.kind}});
  };
  by_kind("posthorn_actor_sleepers", "Actors that sleep although they have messages.",
          [](const kind_load& one) { return one.asleep.actors; });
  by_kind("posthorn_actor_pinned", "Actors that cannot leave memory now, and may exceed its budget.",
          [](const kind_load& one) { return one.pinned; });
  by_kind("posthorn_actor_failing", "Actors that fail on a message, or whose run has stopped.",
          [](const kind_load& one) { return one.failing + one.stopped; });
  by_kind("posthorn_actor_memory_bytes", "Estimated memory of the actors that are awake.",
          [](const kind_load& one) { return one.size; });
  by_kind("posthorn_actor_reminder_delay_seconds", "Age of the oldest due reminder that waits in the store.",
          [&](const kind_load& one) {
            const auto delay = one.reminder_since == 0 ? 0 : node.now() - one.reminder_since;
            return static_cast<std::uint64_t>(std::max<std::int64_t>(0, delay)) / 1000;
          });
  const auto [budget, evictions] = scheduler.change([](const actor_scheduler& core) {
    return std::pair{core.budget(), core.eviction_count()};
  });
  out.begin("posthorn_actor_memory_max_bytes", "gauge", "Budget for the actors that are awake.");
  out.add(budget, {});
  out.begin("posthorn_actor_evictions_total", "counter", "Times that an actor was asked to leave memory.");
  out.add(evictions, {});
  out.begin("posthorn_actor_backlog_counting", "gauge",
            "1 while the node counts the stored messages of actors.");
  out.add(std::uint64_t{!loads.empty() && scheduler.is_scanning()}, {});
}

}  // namespace

void find_unlisted_failures(const node_context& node, std::vector<problem>& out) {
  const auto loads = scheduler_of(node).loads();
  for (const auto what : {problem_kind::failing, problem_kind::workflow_stopped}) {
    const bool is_stop = what == problem_kind::workflow_stopped;
    for (const auto& one : loads) {
      const auto count = is_stop ? one.stopped : one.failing;
      if (count == 0) continue;
      const auto path = actor_directory::path_of(one.kind);
      const auto listed = node.problems.count_under(
          is_stop ? std::span<const problem_kind>{&what, 1} : failure_kinds, path + '/');
      // A report may be on its way, so a few do not count unless the list has been full.
      if (count <= listed || !node.problems.has_overflowed()) continue;
      out.push_back({what, path,
                     "further actors of the kind " + in_quotes(one.kind) +
                         (is_stop ? " have stopped" : " are failing") +
                         ", whose reasons are not listed because there are too many",
                     one.stands_since == 0 ? node.clock.date() : node.clock.date_of(one.stands_since),
                     count - listed});
    }
  }
}

std::map<std::string, kind_backlog, std::less<>> kind_backlogs(const node_context& node) {
  std::map<std::string, kind_backlog, std::less<>> out;
  kinds_of(node).each_kind([&out](const actor_kind& kind, const kind_stats&) { out.try_emplace(kind.name); });
  const auto age_of = [now = node.now()](std::int64_t since) { return since == 0 ? 0 : now - since; };
  node.durable->each_awake([&](const std::string& name, const queue_port& port) {
    const std::uint64_t waiting = port.ready + port.held + port.delayed;
    const std::int64_t oldest_since = port.head_since;
    if (!port.durable || (waiting == 0 && oldest_since == 0)) return;
    auto& kind = out[std::string{kind_in_name(name)}];
    kind.waiting += waiting;
    kind.oldest_age = std::max(kind.oldest_age, age_of(oldest_since));
    kind.standstill = std::max(kind.standstill, age_of(port.stands_since));
  });
  for (const auto& one : scheduler_of(node).loads()) {
    if (one.asleep.actors == 0) continue;
    auto& kind = out[one.kind];
    kind.waiting += one.asleep.messages;
    kind.oldest_age = std::max(kind.oldest_age, age_of(one.head_since));
    kind.standstill = std::max(kind.standstill, age_of(one.stands_since));
  }
  return out;
}

std::vector<group_id> led_groups_of(const node_context& node, const std::string& kind) {
  const auto access = node.access->snapshot();
  const auto* const placed = access->placement_of(kind);
  if (node.others == nullptr || placed == nullptr) return std::vector<group_id>(1);
  std::vector<group_id> out;
  for (const auto& [first, group] : placed->groups) {
    if (shards_of(node).lead_of(group)) out.push_back(group);
  }
  return out;
}

void add_kind_metrics(const node_context& node, metrics_text& out) {
  add_kind_info(node, out);
  add_scheduler_metrics(node, out);
  const auto kinds = kind_backlogs(node);
  out.begin("posthorn_actor_messages_waiting", "gauge",
            "Messages waiting in the mailboxes of durable actors.");
  for (const auto& [kind, backlog] : kinds) out.add(backlog.waiting, {{"kind", kind}});
  out.begin("posthorn_actor_oldest_message_seconds", "gauge",
            "Age of the oldest message that waits for its turn or is in it.");
  for (const auto& [kind, backlog] : kinds)
    out.add_fraction(static_cast<double>(backlog.oldest_age) / 1000, {{"kind", kind}});
  out.begin("posthorn_actor_standstill_seconds", "gauge",
            "Longest time that an actor with waiting messages has made no progress, per kind.");
  for (const auto& [kind, backlog] : kinds)
    out.add(static_cast<std::uint64_t>(backlog.standstill / 1000), {{"kind", kind}});
}

void count_failed_steps(caf::actor_system& system, const std::string& kind, std::int64_t count) {
  auto* const family = system.metrics().counter_family(
      "posthorn", "workflow-step-failures", {"kind"},
      "Attempts of step functions that threw or timed out in a worker.", "1", true);
  auto* const counter = family->get_or_add({{"kind", kind}});
  if (count != 0) counter->inc(count);
}

}  // namespace posthorn
