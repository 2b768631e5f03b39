// How others reach the registry, and the part of it that only the broker calls: its start, metrics and problems.
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/turn_totals.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/activities/activity_threads.hpp"
#include "durable/actor_registry.hpp"
#include "durable/controls/core/builtin_feature.hpp"
#include "durable/controls/search/run_gauges.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/kinds/kind_sweeps.hpp"
#include "durable/kinds/poison_problems.hpp"
#include "durable/live/live_hub.hpp"
#include "durable/live/token_gate.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "durable/workflows/run_problems.hpp"

#include <utility>

namespace posthorn {
namespace {

void add_led_shards(const actor_registry& actors, metrics_text& lines) {
  std::vector<std::string> kinds;
  actors.each_kind([&kinds](const actor_kind& kind, const kind_stats&) { kinds.push_back(kind.name); });
  if (kinds.empty()) return;
  lines.begin("posthorn_actor_shards_led", "gauge",
              "Shards of a kind of durable actors that this node leads.");
  for (const auto& kind : kinds) lines.add(actors.led_shard_count(kind), {{"kind", kind}});
}

void add_releases(const service_map& services, metrics_text& lines) {
  if (services.empty()) return;
  lines.begin("posthorn_service_release", "gauge",
              "Stored releases of a service: 1 for the current one, otherwise 0.");
  for (const auto& [name, service] : services) {
    for (const auto& one : service.releases) {
      const auto& release = one.manifest->release;
      lines.add(std::uint64_t{release == service.current}, {{"service", name}, {"release", release}});
    }
  }
}

}  // namespace

void open_actor_directory(node_context& node, const recovered_store& recovered,
                          const std::filesystem::path& data_directory, std::uint64_t memory_max) {
  node.actors = std::make_shared<actor_registry>(node, recovered, data_directory, memory_max);
  node.durable = node.actors.get();
}

const kind_table& kinds_of(const node_context& node) noexcept { return *node.actors; }
const led_shards& shards_of(const node_context& node) noexcept { return *node.actors; }
stored_actors& stored_actors_of(const node_context& node) noexcept { return *node.actors; }
actor_host& host_of(const node_context& node) noexcept { return *node.actors; }

const std::shared_ptr<workers::worker_hub>& worker_hub_of(const node_context& node) noexcept {
  return node.actors->workers();
}
control::control_hub& controls_of(const node_context& node) noexcept { return node.actors->controls(); }
change_filter& changes_of(const node_context& node) noexcept { return node.actors->watches().changes(); }
permits::permit_keeper& permits_of(const node_context& node) noexcept { return node.actors->held_permits(); }
const std::shared_ptr<crash_log>& crash_log_of(const node_context& node) noexcept {
  return node.actors->crashes();
}
states::letter_eraser& letter_eraser_of(const node_context& node) noexcept {
  return node.actors->letter_eraser();
}
failed_attempts& step_failures_of(const node_context& node) noexcept { return node.actors->step_failures(); }
const kind_sweeps& sweeps_of(const node_context& node) noexcept { return node.actors->sweeps(); }
reminder_port& reminders_of(const node_context& node) noexcept { return node.actors->reminders(); }
shared_scheduler& scheduler_of(const node_context& node) noexcept { return node.actors->scheduler(); }

void add_client_mailbox(const node_context& node, const std::string& name, std::shared_ptr<queue_port> port) {
  node.actors->keep(name, std::move(port));
}
std::shared_ptr<queue_port> remove_client_mailbox(const node_context& node, const std::string& name) {
  return node.actors->release(name);
}

turn_totals turn_totals_of(const node_context& node) {
  turn_totals out;
  if (!node.actors) return out;
  node.actors->each_kind([&out](const actor_kind& kind, const kind_stats& stats) {
    if (is_internal_actor(kind.name)) return;
    out.turns += stats.turn_count();
    out.failed_turns += stats.failure_count();
    out.runs_started += stats.count_of(run_event::started);
    out.runs_completed += stats.count_of(run_event::completed);
    out.runs_failed += stats.count_of(run_event::failed);
  });
  return out;
}

bool actor_registry::has_kind(std::string_view kind) const { return find_kind(kind) != nullptr; }

actor_directory::ports actor_registry::route_by_router(const envelope& message) {
  return routers_.choose(message);
}

void actor_registry::each_meter(
    const std::function<void(const std::string& kind, kind_meter& meter)>& visit) const {
  each_kind([&](const actor_kind& kind, const kind_stats& stats) {
    const auto asleep =
        scheduler_->change([&](actor_scheduler& core) { return core.sleepers().totals(kind.name); });
    stats.meter().depth_asleep = static_cast<std::int64_t>(asleep.messages);
    visit(kind.name, stats.meter());
  });
}

sleeping_messages actor_registry::messages_asleep() const {
  sleeping_messages out;
  for (const auto& one : scheduler_->loads()) {
    out.ready += one.asleep.messages - one.asleep.delayed_messages;
    out.delayed += one.asleep.delayed_messages;
    if (one.head_since != 0 && (out.head_since == 0 || one.head_since < out.head_since))
      out.head_since = one.head_since;
  }
  return out;
}

void actor_registry::on_memory_low(bool is_low) {
  scheduler_->change([is_low](actor_scheduler& core) { core.set_memory_low(is_low); });
}

void actor_registry::add_metrics(metrics_text& out) const {
  add_kind_metrics(node_, out);
  run_gauges_->add_metrics(out);
  add_led_shards(*this, out);
  add_releases(node_.access->snapshot()->services(), out);
  workers_->add_metrics(out);
  watches_->add_metrics(out);
  tokens_->add_metrics(out);
  for (const auto& feature : control::builtin_features()) {
    if (feature.add_metrics != nullptr && has_kind(feature.kind)) feature.add_metrics(node_, out);
  }
}

void actor_registry::find_problems(std::vector<problem>& out) const {
  for (const auto& threads : activities()) {
    for (auto& one : threads->overdue(node_.now())) out.push_back(std::move(one));
  }
  for (auto& one : find_poison_problems(node_, *crashes_)) out.push_back(std::move(one));
  find_unlisted_failures(node_, out);
  workflows::find_run_problems(node_, out);
  workers_->find_problems(out);
  sweeps_->find_problems(out);
  for (const auto& feature : control::builtin_features()) {
    if (feature.find_problems != nullptr && has_kind(feature.kind)) feature.find_problems(node_, out);
  }
}

void actor_registry::stop_threads() {
  stop_services();
  for (const auto& threads : activities()) threads->stop();
}

}  // namespace posthorn
