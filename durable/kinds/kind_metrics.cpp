#include "durable/kinds/kind_metrics.hpp"

#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/served_kind.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <algorithm>

namespace posthorn {

namespace {

std::string_view type_label_of(const actor_kind& kind) {
  if (is_internal_actor(kind.name)) return "internal";
  if (kind.is_workflow) return "workflow";
  return kind.is_activity() ? "activity" : "actor";
}

void add_kind_info(const node_context& node, metrics_text& out) {
  out.begin("posthorn_actor_kind_info", "gauge", "The type and the service of each kind of durable actors.");
  node.actors->each_kind([&out](const actor_kind& kind, const kind_stats&) {
    const auto& service = kind.served ? kind.served->service : kind.shards.service;
    out.add(1, {{"kind", kind.name}, {"type", type_label_of(kind)}, {"service", service}});
  });
}

}  // namespace

std::map<std::string, kind_backlog, std::less<>> kind_backlogs(const node_context& node) {
  std::map<std::string, kind_backlog, std::less<>> out;
  node.actors->each_kind([&out](const actor_kind& kind, const kind_stats&) { out.try_emplace(kind.name); });
  const auto age_of = [now = node.now()](std::int64_t since) { return since == 0 ? 0 : now - since; };
  node.actors->each_awake([&](const std::string& name, const queue_port& port) {
    const std::uint64_t waiting = port.ready + port.held + port.delayed;
    const std::int64_t oldest_since = port.head_since;
    if (!port.durable || (waiting == 0 && oldest_since == 0)) return;
    auto& kind = out[std::string{kind_in_name(name)}];
    kind.waiting += waiting;
    kind.oldest_age = std::max(kind.oldest_age, age_of(oldest_since));
    kind.standstill = std::max(kind.standstill, age_of(port.stands_since));
  });
  return out;
}

std::vector<group_id> led_groups_of(const node_context& node, const std::string& kind) {
  const auto access = node.access->snapshot();
  const auto* const placed = access->placement_of(kind);
  if (node.others == nullptr || placed == nullptr) return std::vector<group_id>(1);
  std::vector<group_id> out;
  for (const auto& [first, group] : placed->groups) {
    if (node.actors->lead_of(group)) out.push_back(group);
  }
  return out;
}

void add_kind_metrics(const node_context& node, metrics_text& out) {
  add_kind_info(node, out);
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
