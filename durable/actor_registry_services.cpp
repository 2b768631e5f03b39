// The part of the registry that follows the services in the catalog.
#include "durable/actor_registry.hpp"

#include "actors/supervisor.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/controls/limits/permit_keeper.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kind_sweeps.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/live/live_hub.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/timers/reminders.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "durable/workers/node_side/stored_kinds.hpp"

#include <algorithm>

namespace posthorn {
namespace {

void log_service_changes(const node_context& node, const access_registry& before,
                         const access_registry& after) {
  for (const auto& [name, service] : after.services()) {
    if (const auto* const former = before.find_service(name);
        former == nullptr || former->current != service.current) {
      node.log(node_context::severity::info,
               "the current release of the service " + in_quotes(name) + " is " + in_quotes(service.current));
    }
  }
  for (const auto& [name, service] : before.services()) {
    if (after.find_service(name) != nullptr) continue;
    node.log(node_context::severity::info,
             "the service " + in_quotes(name) +
                 " is deleted; the states, messages and reminders of its actors stay in the store");
  }
}

}  // namespace

void actor_registry::start() {
  catalog_ = node_.access;
  watches_->serve();
  node_.access->listen(this, [this] { follow_services(); });
  follow_services();
}

void actor_registry::stop_services() {
  if (const auto catalog = catalog_.lock()) catalog->listen(this, nullptr);
  set_service_types(this, {});
  workers_->stop();
  permits_->stop();
  controls_->stop();
  watches_->stop();
}

void actor_registry::follow_services() {
  const std::lock_guard guard{services_mutex_};
  const auto access = node_.access->snapshot();
  const auto before = std::exchange(followed_, access);
  follow_builtins(before.get(), *access);
  watches_->on_catalog_changed();
  if (before && before->losses().count != access->losses().count) reminders_->post(leads_changed{});
  if (before && access->has_same_services(*before)) return;
  if (before) log_service_changes(node_, *before, *access);
  set_service_types(this, posthorn::workers::stored_schemas(*access));
  auto names = access->worker_kinds();
  // A recovered cluster may have lost the newest records.
  if (before) names.merge(before->worker_kinds());
  kind_map changed;
  for (const auto& name : names) {
    const auto present = find_kind(name);
    auto next = access->manifest_of_kind(name) != nullptr
                    ? posthorn::workers::make_stored_kind(*access, name, present)
                    : present;
    if (next && (next != present || access->service_of_kind(name) == nullptr))
      changed.emplace(name, std::move(next));
  }
  const auto awake = changed.empty() ? ports{} : put_stored_kinds(changed, *access);
  // The hub must know the current release before the actors wake, or their tasks go to the previous one.
  workers_->on_services_changed();
  if (changed.empty()) return;
  announce_kinds(changed, awake);
  reminders_->post(leads_changed{});
}

void actor_registry::follow_builtins(const access_registry* before, const access_registry& access) {
  if (access.builtins().empty()) return;
  for (const auto& feature : control::builtin_features()) {
    if (access.revision_of(feature.kind) == (before == nullptr ? 0 : before->revision_of(feature.kind)))
      continue;
    if (const std::lock_guard guard{mutex_}; !kinds_.contains(feature.kind)) {
      put_stored_kind(control::make_builtin_kind(feature), /*is_deleted=*/false);
      schedule_kind(std::string{feature.kind});
    }
  }
  // The actor of the reminders passes changed definitions on. A kind may also have got its shard.
  reminders_->post(leads_changed{});
}

// Returns the awake actors of these kinds.
actor_directory::ports actor_registry::put_stored_kinds(const kind_map& changed,
                                                        const access_registry& access) {
  const std::lock_guard guard{mutex_};
  for (const auto& [name, kind] : changed) put_stored_kind(kind, access.service_of_kind(name) == nullptr);
  return update_awake_actors(changed);
}

void actor_registry::announce_kinds(const kind_map& changed, const ports& awake) {
  std::unique_lock held{mutex_};
  const auto listener = on_kinds_added_;
  for (const auto& [name, kind] : changed) schedule_kind(name);
  held.unlock();
  // Only a kind that a program can have affects the choice of leaders.
  const auto is_json = [](const auto& one) { return one.second->reads_only_json(); };
  if (listener && !std::ranges::all_of(changed, is_json)) listener();
  for (const auto& port : awake) {
    port->post(change_rules{});
    port->post(arrived{});
  }
  for (const auto& [name, kind] : changed) wake_queues_of(*kind);
  watches_->on_catalog_changed();
}

// The caller holds the lock. Returns the awake actors of these kinds.
actor_directory::ports actor_registry::update_awake_actors(const kind_map& changed) {
  ++kinds_version_;
  ports out;
  for (const auto& [name, port] : awake_) {
    if (!changed.contains(kind_in_name(name))) continue;
    if (const auto* const entry = kind_of(name)) port->set_rules(*entry->rules);
    out.push_back(port);
  }
  return out;
}

// The caller holds the lock.
void actor_registry::put_stored_kind(const std::shared_ptr<const actor_kind>& kind, bool is_deleted) {
  const auto& name = kind->name;
  const bool was_live = kinds_.contains(name);
  if (was_live && !kinds_.at(name).kind->served) {
    if (!kind->reads_only_json()) return;
    return node_.log(node_context::severity::error,
                     "workers registered the kind " + in_quotes(name) +
                         " while this program added it: rename one of the two");
  }
  const auto& entry = put_kind(kind, is_deleted);
  if (!was_live && !is_deleted) prepare_kind(entry);
}

// The caller holds the lock.
void actor_registry::schedule_kind(const std::string& name) {
  const auto found = kinds_.find(name);
  scheduler_->change([&](actor_scheduler& core) {
    if (found == kinds_.end()) return core.pause_kind(name);
    const auto& kind = *found->second.kind;
    core.set_kind(name, kind.idle_after.count(), kind.make_remote != nullptr ? kind.served->service : "");
  });
}

// The caller holds the lock. A kind keeps its supervisor and its counters through all changes.
actor_registry::kind_entry& actor_registry::put_kind(const std::shared_ptr<const actor_kind>& kind,
                                                     bool is_deleted) {
  const auto& name = kind->name;
  auto& to = is_deleted ? deleted_kinds_ : kinds_;
  to.insert((is_deleted ? kinds_ : deleted_kinds_).extract(name));
  if (!to.contains(name)) {
    child_definition child;
    child.spec.name = name;
    child.as_supervisor =
        supervisor::make(node_.system, {.how = strategy::dynamic}, {}, node_.on_supervision_event).value();
    to.emplace(name,
               kind_entry{kind, child.as_supervisor, {}, kind_stats{node_.system, name, kind->is_workflow}});
    tree_->add(std::move(child));
  }
  auto& entry = to.at(name);
  if (kind->is_workflow && !entry.kind->is_workflow) entry.figures.add_run_counters(node_.system, name);
  entry.kind = kind;
  entry.members->set_batching(kind->make_remote != nullptr);
  entry.rules = std::make_shared<const mailbox_rules>(kind->mailbox());
  sweeps_->replace(kind, is_deleted);
  return entry;
}

}  // namespace posthorn
