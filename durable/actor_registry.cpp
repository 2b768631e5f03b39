#include "durable/actor_registry.hpp"

#include "actors/supervisor.hpp"
#include "actors/woken_together.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"
#include "durable/activities/activity_calls.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/controls/limits/permit_keeper.hpp"
#include "durable/controls/search/run_gauges.hpp"
#include "durable/controls/states/letter_eraser.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/handler/durable_actor.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "durable/kinds/crash_log.hpp"
#include "durable/kinds/kind_hook.hpp"
#include "durable/kinds/kind_sweeps.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/live/live_hub.hpp"
#include "durable/live/token_gate.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/state/history.hpp"
#include "durable/timers/reminders.hpp"
#include "durable/turns/actor_port.hpp"
#include "durable/turns/failed_attempts.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/typed_kind.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn {

namespace {

// Leads to the actor that has the name now. `name` must outlive the result.
std::function<bool(queue_message&)> way_to(node_context& node, const std::string& name) {
  return [&node, &name](queue_message& message) {
    const auto awake = node.actors ? node.actors->find(name) : nullptr;
    if (awake) awake->post(std::move(message));
    return awake != nullptr;
  };
}

state_write removal_of(std::string path, mailbox_id mailbox) {
  state_write out{{}, true};
  out.now.path = std::move(path);
  out.now.mailbox = mailbox;
  return out;
}

actor_state state_in_store(const queue_port& port, const actor_kind& kind) {
  auto& node = port.origin->node;
  auto stored = node.store.read_state(port.path);
  if (!stored) {
    node.on_store_failure("cannot read from the store: the state of " + port.path + ": " +
                          stored.error().text);
  } else if (*stored && (*stored)->mailbox == port.id) {
    return std::move(**stored);
  }
  actor_state state;
  state.path = port.path;
  state.mailbox = port.id;
  if (!kind.queries.empty()) state.life = actor_life::unborn;
  return state;
}

std::unique_ptr<message_handler> handler_for(actor_parts parts, std::shared_ptr<activity_threads> threads) {
  if (parts.kind->activity.run) return make_activity_queue(std::move(parts), std::move(threads));
  parts.threads = std::move(threads);
  return make_durable_actor(std::move(parts));
}

// The first handler gets `first`. One that replaces it after a failure gets the state that the store has by then.
handler_maker handler_maker_for(std::shared_ptr<const actor_kind> kind, const kind_stats& figures,
                                actor_state first, std::shared_ptr<activity_threads> threads,
                                std::shared_ptr<const key_epochs> epochs) {
  return [kind = std::move(kind), figures, threads = std::move(threads), epochs = std::move(epochs),
          unused = std::make_shared<actor_state>(std::move(first))](queue_port& port) mutable {
    auto& node = port.origin->node;
    auto state = unused ? std::move(*std::exchange(unused, nullptr)) : state_in_store(port, *kind);
    return handler_for({node, port, kind, figures, std::move(state), epochs}, threads);
  };
}

}  // namespace

queue_ptr actor_definition(node_context& node, mailbox_id id, std::string name) {
  auto made = std::make_shared<queue_definition>();
  made->id = id;
  made->durable = made->of_actor = true;
  made->port = make_forwarding_port(
      id, name, [&node, name](queue_message& message) { return way_to(node, name)(message); });
  made->name = std::move(name);
  return made;
}

queue_ptr actor_definition(node_context& node, std::string name) {
  const auto id = id_of_actor(name);
  return actor_definition(node, id, std::move(name));
}

actor_registry::actor_registry(node_context& node, const recovered_store& recovered,
                               const std::filesystem::path& data_directory, std::uint64_t memory_max)
    : node_{node},
      reminders_{std::make_shared<reminder_port>(node)},
      scheduler_{std::make_shared<shared_scheduler>(node, memory_max, data_directory, reminders_->waker())},
      routers_{node},
      crashes_{std::make_shared<crash_log>(
          data_directory, node.clock.date(),
          [log = node.log](const std::string& line) { log(node_context::severity::error, line); })},
      step_failures_{std::make_unique<failed_attempts>()},
      letter_eraser_{std::make_shared<states::letter_eraser>(node)},
      sweeps_{std::make_unique<kind_sweeps>(node)},
      run_gauges_{std::make_unique<run_gauges>(node)},
      workers_{posthorn::workers::make_worker_hub(node)},
      controls_{std::make_unique<control::control_hub>(node)},
      permits_{permits::make_permit_keeper(node)},
      watches_{live::make_live_hub(node)},
      tokens_{std::make_shared<live::token_gate>(node)},
      messages_at_start_{recovered.actor_messages} {
  if (node.simulated == nullptr) watch_fatal_signals();
  node_.on_reminders = [port = reminders_] { port->post(look_at_reminders{}); };
  clients_ = supervisor::make(node.system, {.how = strategy::dynamic}, {}, node.on_supervision_event).value();
  if (node.others != nullptr) {
    // Each lead finds the messages of its actors.
    homes_ = std::make_unique<actor_owners>(node, *clients_, recovered.mailboxes);
  } else {
    scheduler_->change([&](actor_scheduler& core) {
      for (const auto& [id, path] : recovered.actors)
        core.put_sleeper(
            untried_sleeper(std::string{name_of(path)}, id, {}, recovered.mailboxes.at(id), node.now()),
            node.now());
    });
    if (recovered.first_unread_actor != mailbox_id{})
      scheduler_->begin_scan({{}, recovered.first_unread_actor});
  }
  child_definition clients;
  clients.spec.name = "clients";
  clients.as_supervisor = clients_;
  tree_ = supervisor::make(node.system, {.intensity = node_context::restart_limit},
                           {reminders_child(node, reminders_), std::move(clients)}, node.on_supervision_event)
              .value();
}

actor_registry::~actor_registry() { stop_services(); }

namespace {

error kind_exists(const std::string& name) {
  return refused("a kind of actors named '" + name + "' already exists");
}

result<void> check_kind(const actor_kind& kind) {
  const auto& name = kind.name;
  if (name.empty() || name.find('/') != std::string::npos || path_part(name) != name || name == "reminders" ||
      name == "clients" || name == "routers") {
    return refused(
        "'" + name +
        "' cannot be the name of a kind of actors: use a word without '/', '%' or spaces, other than "
        "'reminders', 'clients' and 'routers'");
  }
  if (is_builtin_actor(name)) return kind_exists(name);
  if (kind.handlers.empty()) {
    return refused("the kind '" + name + "' has no handlers: add one with on<Message>(…)");
  }
  if (auto checked = kind.check_handle(); !checked) return checked;
  if (kind.outputs.size() > output_rule::count_max)
    return refused("the kind '" + name + "' has more than " + std::to_string(output_rule::count_max) +
                   " outputs");
  for (const auto& [output, rule] : kind.outputs) {
    if (auto checked = check_output_rule(output, rule); !checked) return checked;
  }
  for (const auto& [index, indexer] : kind.indexes) {
    const bool is_list = is_list_name(index);
    const auto own = index.substr(is_list ? 1 : 0);
    if (own.empty() || index.size() > actor_entry::name_size_max || path_part(own) != own) {
      return refused("'" + own + "' cannot be the name of " + (is_list ? "a list" : "an index") +
                     ": use 1 to " + std::to_string(actor_entry::name_size_max - (is_list ? 1 : 0)) +
                     " characters without '/', '%' or spaces");
    }
    if (is_list && kind.indexes.contains(own))
      return refused("'" + own + "' is both an index and a list: rename one");
  }
  if (kind.forget_after.count() < 0 || kind.forget_after > std::chrono::years{100})
    return refused("forget_after of the kind '" + name + "' must be between 0 and 100 years");
  if (kind.key_retention < std::chrono::seconds{1} || kind.key_retention > std::chrono::years{100})
    return refused("key_retention of the kind '" + name + "' must be between a second and 100 years");
  return kind.shards.is_sharded() ? check_shard_rule(name, kind.shards) : result<void>{};
}

}  // namespace

// Its dead-letter queue can now count the letters that need attention, and its workers' queue can confirm recalls.
void actor_registry::wake_queues_of(const actor_kind& kind) const {
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return;
  const auto where = vhost->snapshot();
  const auto wake = [&where](const std::string& name) {
    const auto* const queue = where->find_queue(name);
    if (queue == nullptr || !*queue || !(*queue)->port) return;
    auto& port = port_of(**queue);
    if (const auto own = port.is_proxy() ? port.led.load() : port.shared_from_this()) own->post(arrived{});
  };
  wake(kind.dead_letter_queue());
  if (kind.worker_queue) wake(kind.name);
}

// The caller holds the lock.
result<void> actor_registry::check_addition(const actor_kind& kind) const {
  const auto& all = kinds_.contains(kind.name) ? kinds_ : deleted_kinds_;
  const auto found = all.find(kind.name);
  if (found == all.end()) return {};
  const auto& present = *found->second.kind;
  if (!present.served || present.reads_only_json()) return kind_exists(kind.name);
  return check_same_type(kind, present.served->manifest);
}

result<void> actor_registry::add(std::vector<std::shared_ptr<const actor_kind>> kinds) {
  if (before_adding_kinds != nullptr) before_adding_kinds(kinds);
  std::map<std::string, shard_rule> rules;
  kind_map added;
  for (const auto& kind : kinds) {
    if (auto checked = check_kind(*kind); !checked) return checked;
    if (auto checked = node_.access->snapshot()->check_program_kind(kind->name, kind->shards); !checked)
      return checked;
    if (!added.emplace(kind->name, kind).second) return kind_exists(kind->name);
    rules.emplace(kind->name, kind->shards);
  }
  if (auto claimed = homes_ ? homes_->claim(rules) : result<void>{}; !claimed) return claimed;
  ports awake;
  {
    const std::lock_guard guard{mutex_};
    for (const auto& kind : kinds) {
      if (auto checked = check_addition(*kind); !checked) return checked;
    }
    for (const auto& kind : kinds) {
      auto& entry = put_kind(kind, /*is_deleted=*/false);
      // A test node has one thread, so its calls run inside their turns.
      if (node_.simulated != nullptr || (!kind->activity.run && !kind->is_workflow)) continue;
      entry.threads = std::make_shared<activity_threads>(node_, kind->activity, crashes_);
      // Those of a workflow start with its first local step.
      if (!kind->is_workflow) entry.threads->start_threads();
    }
    awake = update_awake_actors(added);
    for (const auto& kind : kinds) prepare_kind(kinds_.at(kind->name));
  }
  announce_kinds(added, awake);
  if (!homes_) store_shard_rules(node_, std::move(rules));
  reminders_->post(leads_changed{});
  return {};
}

std::unique_ptr<message_handler> actor_registry::make_handler(queue_port& port) {
  const std::lock_guard guard{mutex_};
  const auto* const of = kind_of(port.origin->name);
  const auto lead = leads_.find(port.group);
  if (of == nullptr || (port.lead && (lead == leads_.end() || lead->second.writes != port.lead)))
    return nullptr;
  auto figures = of->figures;
  if (port.lead) figures.count_turns_in(group_turns_[port.group]);
  return handler_for({node_, port, of->kind, figures, state_in_store(port, *of->kind),
                      epochs_for(*of->kind, port.lead.get())},
                     of->threads);
}

// The caller holds the lock. Returns null for the node's own kinds, which need no idempotency keys.
std::shared_ptr<const key_epochs> actor_registry::epochs_for(const actor_kind& kind, journal* lead) {
  if (is_internal_actor(kind.name + '/')) return nullptr;
  auto& known = lead != nullptr ? leads_.at(lead->group()).epochs : own_epochs_;
  if (known) return known;
  return known = lead != nullptr ? begin_key_epoch(node_, *lead) : begin_key_epoch(node_, messages_at_start_);
}

// The caller holds the lock. In a cluster, `prepare_leads` does this.
void actor_registry::prepare_kind(const kind_entry& of) {
  if (homes_) return;
  epochs_for(*of.kind, nullptr);
  sweeps_->begin(of.kind, nullptr);
}

// Under the lock.
std::shared_ptr<queue_port> actor_registry::wake(const kind_entry& of, const std::string& name,
                                                 const std::shared_ptr<journal>& lead, bool is_admitted) {
  auto path = path_of(name);
  auto stored = node_.store.read_state(path);
  if (!stored) {
    if (stored.error().code != errc::refused) {
      node_.on_store_failure("cannot read from the store: the state of " + path + ": " + stored.error().text);
    }
    return nullptr;  // no name of an actor
  }
  actor_state state;
  if (lead && !deleted_kinds_.contains(of.kind->name)) sweeps_->begin(of.kind, lead);
  const bool is_new = !*stored || removing_.contains(name);
  if (!is_new) {
    state = std::move(**stored);
  } else {
    state.path = path;
    state.mailbox = lead ? mailbox_id{++last_mailbox_in(lead->group()).value}
                         : node_context::next_id<mailbox_id>(node_.last_mailbox);
    if (!of.kind->queries.empty()) state.life = actor_life::unborn;
  }
  const auto epochs = epochs_for(*of.kind, lead.get());
  auto scheduled = std::make_shared<awake_actor>(scheduler_);
  if (!is_new) scheduled->slept = scheduler_->take_sleeper(state.mailbox, lead ? lead->group() : group_id{});
  recovered_mailbox recovered{.used = std::max(state.used, epochs ? epochs->used() : sequence{})};
  if (const auto* const slept = scheduled->slept.get(); slept != nullptr) {
    const auto last = slept->used != sequence{} || lead ? result<sequence>{slept->used}
                                                        : node_.store.last_stored(state.mailbox);
    if (!last)
      node_.on_store_failure("cannot read from the store: the messages of " + path + ": " +
                             last.error().text);
    recovered.used = std::max(recovered.used, *last);
  }
  auto figures = of.figures;
  if (lead) figures.count_turns_in(group_turns_[lead->group()]);
  const auto id = state.mailbox;
  auto first = is_new ? first_write_of(name, state) : nullptr;
  auto port = add_actor(node_, *of.members,
                        {id,
                         name,
                         std::move(path),
                         {},
                         of.kind->supervision,
                         true,
                         of.kind->may_wait ? runs::waiting_handlers : runs::handlers,
                         lead,
                         is_new,
                         of.rules,
                         std::move(scheduled),
                         is_admitted},
                        recovered, handler_maker_for(of.kind, figures, std::move(state), of.threads, epochs));
  port->elsewhere = lead ? way_within(lead, name) : way_to(node_, port->origin->name);
  if (is_new) {
    const std::lock_guard guard{port->reserved_mutex};
    port->is_in_store = false;
    port->first_write = std::move(first);
  }
  awake_.emplace(name, port);
  return port;
}

// The caller holds the lock. The store must know the owner of a mailbox before its first message. Otherwise the next
// wake-up would find no state, and make a second mailbox for the same path.
std::shared_ptr<outgoing> actor_registry::first_write_of(const std::string& name,
                                                         const actor_state& state) const {
  auto first = std::make_shared<outgoing>();
  // A full disk may delay the removal, so it is repeated.
  if (const auto removed = removing_.find(name); removed != removing_.end())
    first->writes.states.push_back(removal_of(state.path, removed->second.second));
  first->writes.states.push_back({state, false});
  return first;
}

// Under the lock. The id is one part of a path as it stands.
const actor_registry::kind_entry* actor_registry::kind_of(std::string_view name) const {
  const auto slash = name.find('/');
  if (slash == std::string_view::npos || slash + 1 == name.size()) return nullptr;
  const auto found = kinds_.find(name.substr(0, slash));
  if (found == kinds_.end() || !is_path_part(name.substr(slash + 1))) return nullptr;
  return &found->second;
}

std::shared_ptr<queue_port> actor_registry::find(std::string_view name) {
  if (name.find('/') == std::string_view::npos) return nullptr;
  if (router_table::is_name(name)) return routers_.forwarding_port(name);
  if (homes_) {
    const auto home = homes_->home_of(name);
    if (!home) return nullptr;
    const auto group = group_of(name);
    if (group == group_id{} && home == node_.number) return find_awake(name);
    return homes_->proxy_for(name, *home, group);
  }
  return find_alone(name, /*is_admitted=*/false);
}

std::shared_ptr<queue_port> actor_registry::wake_admitted(std::string_view name) {
  return homes_ ? find_in(nullptr, name, /*is_admitted=*/true) : find_alone(name, /*is_admitted=*/true);
}

std::shared_ptr<queue_port> actor_registry::find_with_messages(std::string_view name) {
  if (auto awake = find_awake(name)) return awake;
  const auto state = node_.store.read_stored_state(path_of(name));
  if (!state || !*state || !scheduler_->may_have_messages((*state)->mailbox, group_of(name)))
    return find_awake(name);
  return homes_ ? find_led(name) : find(name);
}

std::unique_ptr<sleeper> actor_registry::find_sleeper(std::string_view name) const {
  const auto state = node_.store.read_stored_state(path_of(name));
  auto found = state && *state ? scheduler_->find_sleeper((*state)->mailbox) : std::nullopt;
  return found ? std::make_unique<sleeper>(std::move(*found)) : nullptr;
}

std::shared_ptr<queue_port> actor_registry::find_alone(std::string_view name, bool is_admitted) {
  // The supervisor's thread may preempt this one, so it is woken after the locks are released.
  std::optional<woken_together> after_unlock;
  const std::lock_guard guard{mutex_};
  if (!deleted_kinds_.empty() && deleted_kinds_.contains(kind_in_name(name))) return nullptr;
  if (const auto found = awake_.find(name); found != awake_.end()) return found->second;
  const auto* kind = kind_of(name);
  if (!woken_together::is_active()) after_unlock.emplace();
  return kind == nullptr ? nullptr : wake(*kind, std::string{name}, nullptr, is_admitted);
}

std::shared_ptr<queue_port> actor_registry::find_awake(std::string_view name) const {
  const std::lock_guard guard{mutex_};
  const auto found = awake_.find(name);
  return found == awake_.end() ? nullptr : found->second;
}

bool actor_registry::knows(std::string_view name) const {
  if (homes_) return !is_name_of_client(name) && homes_->home_of(name).has_value();
  const std::lock_guard guard{mutex_};
  return kind_of(name) != nullptr;
}

queue_ptr actor_registry::definition_of(std::string_view name) {
  return knows(name) && !is_internal_actor(name) ? actor_definition(node_, std::string{name}) : nullptr;
}

std::shared_ptr<queue_port> actor_registry::port_for(const queue_definition& queue) {
  if (!queue.of_actor) return port_of(queue).shared_from_this();
  if (!queue.is_subscription) return find(queue.name);
  auto& port = port_of(queue);
  // A message whose key names no actor goes to the queue of kept messages.
  return !port.subscriber->mailbox->of_actor || knows(queue.name) ? port.shared_from_this() : nullptr;
}

std::vector<std::shared_ptr<queue_port>> actor_registry::route(const topology& where, const envelope& message,
                                                               const passage& with) {
  std::vector<std::shared_ptr<queue_port>> out;
  for (const auto& queue : route_of(where, message, with)) {
    auto port = port_for(*queue);
    out.push_back(port ? std::move(port) : port_of(*queue).shared_from_this());
  }
  if (out.empty() && message.exchange().empty() && !is_internal_actor(message.routing_key())) {
    if (router_table::is_name(message.routing_key())) return routers_.choose(message);
    if (auto port = find(message.routing_key())) out.push_back(std::move(port));
  }
  return out;
}

result<void> actor_registry::check_type(std::string_view name, std::string_view type) const {
  const std::lock_guard guard{mutex_};
  const auto* kind = kind_of(name);
  if (kind == nullptr && type.starts_with("0x") && homes_ && name.find('/') != std::string_view::npos &&
      !kinds_.contains(kind_in_name(name))) {
    // The catalog routes to a new kind a moment before this registry has it. A message could not be converted for it yet.
    if (const std::string own{kind_in_name(name)}; node_.access->snapshot()->service_of_kind(own) != nullptr)
      return overloaded("the kind '" + own + "' is being registered: try again");
  }
  if (kind == nullptr) return {};
  if (kind->kind->find_handler(type) != nullptr) return check_unambiguous(*kind->kind, type);
  const auto& served = kind->kind->served;
  if (served && served->other_types.contains(type)) return {};
  if (kind->kind->reads_only_json()) {
    std::string known;
    for (const auto& [one, form] : kind->kind->forms) known += (known.empty() ? "" : ", ") + one;
    return refused("the kind '" + kind->kind->name + "' has no handler '" + readable_type(type) +
                   "': the release '" + served->release + "' of the service '" + served->service + "' has " +
                   known);
  }
  return refused("the kind '" + kind->kind->name + "' does not handle messages of type '" +
                 readable_type(type) + "', so '" + std::string{name} +
                 "' would never process it: add it with on<Message>(…)");
}

bool actor_registry::may_lack_handler(std::string_view name, std::string_view type) const {
  if (name.find('/') == std::string_view::npos) return false;
  {
    const std::lock_guard guard{mutex_};
    if (const auto* kind = kind_of(name)) return kind->kind->find_handler(type) == nullptr;
  }
  return knows(name);
}

error actor_registry::why_nowhere(std::string_view name) const {
  if (router_table::is_name(name)) return routers_.why_nowhere(name);
  const auto slash = name.find('/');
  const std::string kind{name.substr(0, slash)};
  const auto id = slash == std::string_view::npos ? std::string_view{} : name.substr(slash + 1);
  const bool has_kind = [&] {
    const std::lock_guard guard{mutex_};
    return kinds_.contains(kind);
  }();
  const auto nothing = "nothing has the name '" + std::string{name} + "': ";
  if (node_.access->snapshot()->is_deleted_kind(kind))
    return refused(nothing + "the service of the kind '" + kind +
                   "' was deleted; start a worker that has the kind");
  if (has_kind && id.empty())
    return refused(nothing + "this is the name of a kind; add the id of one of its actors, as in \"" + kind +
                   "/1\"");
  if (has_kind && path_part(id) != id) {
    return refused(nothing +
                   "an actor's name must not contain '/', '%', spaces or control characters after \"" + kind +
                   "/\"; write '-' or '_' instead");
  }
  return refused(
      "nothing has the name '" + std::string{name} +
      "': send to an actor of a known kind (\"kind/id\"), to a router (\"routers/name\"), or to a queue "
      "that was declared");
}

void actor_registry::keep(const std::string& name, std::shared_ptr<queue_port> port) {
  const std::lock_guard guard{mutex_};
  awake_[name] = std::move(port);
}

std::shared_ptr<queue_port> actor_registry::release(const std::string& name) {
  const std::lock_guard guard{mutex_};
  const auto found = awake_.find(name);
  if (found == awake_.end()) return nullptr;
  auto port = std::move(found->second);
  awake_.erase(found);
  return port;
}

bool actor_registry::go_to_sleep(queue_port& port, const sleeper* rest, bool removes) {
  const std::lock_guard guard{mutex_};
  {
    const std::lock_guard places{port.reserved_mutex};
    const bool is_being_created = !port.is_in_store && !port.first_write;
    if (port.closed || is_being_created || port.reserved_count != 0 || !port.in.close_if_idle()) return false;
    port.closed = true;
  }
  awake_.erase(port.origin->name);
  scheduler_->remove(*port.scheduled, rest);
  if (removes) remove(port);
  return true;
}

// Under the lock, so that the first write of the next actor with this name follows it.
void actor_registry::remove(const queue_port& port) {
  const auto& name = port.origin->name;
  auto with = std::make_shared<outgoing>();
  with->writes.states.push_back(removal_of(port.path, port.id));
  if (port.is_replicated()) {
    with->writes.records.push_back({receipts_of(port.group), std::string{last_id_key},
                                    std::to_string(last_mailbox_in(port.group).value)});
  }
  removing_[name] = {port.group, port.id};
  const auto on_removed = [&node = node_, name, id = port.id] {
    if (!node.actors) return;
    const std::lock_guard guard{node.actors->mutex_};
    auto& all = node.actors->removing_;
    if (const auto own = all.find(name); own != all.end() && own->second.second == id) all.erase(own);
  };
  port.origin->journal.write({nullptr, port.id, {}, std::move(with), on_removed});
}

void actor_registry::give(std::string_view name, std::shared_ptr<actor_command> command) {
  const auto what = command->what;
  const auto done = [&command](const error& why) { command->report(why); };
  // A schedule would keep its definition, and never fire again.
  if (what == order_text::verb::forget && is_builtin_actor(name))
    return done(refused("actor '" + std::string{name} +
                        "' belongs to the node: delete its schedule or limit, or stop its job"));
  const auto port = homes_ ? find_led(name) : knows(name) ? find(name) : nullptr;
  if (port) return port->post(order_actor{std::move(command)});
  if (!find_kind(kind_in_name(name)))
    return done(refused("no program runs the kind of actor '" + std::string{name} + "' now: start one"));
  done(overloaded("actor '" + std::string{name} + "' is changing its leader: try again"));
}

bool actor_registry::do_background_work() {
  const bool has_rules = !homes_ || homes_->store_wished_rules();
  const bool has_definitions = controls_->follow_definitions();
  return sweeps_->go_on() && has_rules && has_definitions;
}

result<std::vector<std::string>> actor_registry::names(std::string_view prefix, std::string_view after,
                                                       std::size_t count_max) const {
  return names({std::string{prefix}, std::string{after}, count_max});
}

result<std::vector<std::string>> actor_registry::names(actor_selection which,
                                                       const std::vector<group_id>& groups) const {
  if (!which.index.empty()) {
    const std::string name{kind_in_name(which.prefix)};
    const auto kind = find_kind(name);
    if (!kind || which.prefix.size() == name.size())
      return refused("no program runs a kind '" + name + "' now: an index needs a prefix such as \"KIND/\"");
    if (!kind->indexes.contains(which.index) || is_list_name(which.index))
      return refused("the kind '" + name + "' has no index '" + which.index + "': add it with index(…)");
    for (const auto group : groups.empty() ? std::vector<group_id>(1, group_of(name)) : groups) {
      if (auto complete = sweeps_->check_complete(*kind, group, which.index); !complete)
        return complete.error();
    }
  }
  which.prefix = path_of(which.prefix);
  if (!which.after.empty()) which.after = path_of(which.after);
  if (!groups.empty()) which.accepts = is_in(groups);
  auto paths = node_.store.select_actors(which);
  if (!paths) return paths.error();
  for (auto& path : *paths) path = name_of(path);
  return paths;
}

std::function<bool(std::string_view)> actor_registry::is_in(const std::vector<group_id>& groups) const {
  if (!homes_) return nullptr;
  return [groups, access = node_.access->snapshot()](std::string_view path) {
    return std::find(groups.begin(), groups.end(), access->group_of_actor(name_of(path))) != groups.end();
  };
}

result<std::optional<actor_state>> actor_registry::state_of(std::string_view name) const {
  auto found = node_.store.read_state(path_of(name));
  if (found && *found && (*found)->life == actor_life::forgotten) found->reset();
  return found;
}

namespace {

std::string printed(const actor_kind::printer& print, std::span<const std::byte> bytes) {
  try {
    return print ? print(bytes) : "";
  } catch (...) {
    return {};  // it is no message of this type: people see its octets
  }
}

}  // namespace

std::string actor_registry::print_message(std::string_view type, std::span<const std::byte> body,
                                          const actor_kind* receiver) const {
  if (receiver != nullptr) {
    const auto own = receiver->message_printers.find(type);
    if (own != receiver->message_printers.end()) return printed(own->second, body);
  }
  const std::lock_guard guard{mutex_};
  for (const auto& [name, entry] : kinds_) {
    const auto found = entry.kind->message_printers.find(type);
    if (found != entry.kind->message_printers.end() && !entry.kind->served)
      return printed(found->second, body);
  }
  // The program may send it, for example as the result of a workflow, or a stored service may describe it.
  std::uint64_t id = 0;
  if (type.starts_with("0x")) std::from_chars(type.data() + 2, type.data() + type.size(), id, 16);
  const auto schema = find_type(id);
  if (!schema) return {};
  return printed(
      [&](auto bytes) { return json_body_of(*schema, flat_body(*schema, bytes, body_format::capnp)); }, body);
}

std::string actor_registry::print_state(const actor_state& of, bool with_journal) const {
  const auto name = name_of(of.path);
  const auto kind = find_kind(name.substr(0, name.find('/')));
  if (!kind || (of.type != 0 && of.type != kind->state_type && !kind->former_state_types.contains(of.type)))
    return {};
  if (!with_journal || !kind->journal.on()) return printed(kind->print_state, of.state);
  return printed(kind->print_state, with_later_events(node_, *kind, of).state);
}

std::string actor_registry::address_of_activity(std::string_view activity, std::uint32_t position) const {
  const auto access = node_.access->snapshot();
  if (const auto* placed = access->placement_of(activity);
      placed != nullptr && placed->key.from == shard_key::part::position)
    return std::string{activity} + '/' + std::to_string(placed->shard_at(position).first);
  const auto kind = find_kind(activity);
  return kind && kind->shards.key.from == shard_key::part::position ? kind->name + "/0"
                                                                    : "routers/" + std::string{activity};
}

std::vector<std::shared_ptr<activity_threads>> actor_registry::activities() const {
  std::vector<std::shared_ptr<activity_threads>> out;
  const std::lock_guard guard{mutex_};
  for (const auto& [name, entry] : kinds_) {
    if (entry.threads) out.push_back(entry.threads);
  }
  return out;
}

std::vector<std::shared_ptr<queue_port>> actor_registry::dead_letter_queues() const {
  std::vector<std::string> names;
  {
    const std::lock_guard guard{mutex_};
    for (const auto& [name, entry] : kinds_) {
      if (entry.rules->makes_dead_letter_queue) names.push_back(entry.kind->dead_letter_queue());
    }
  }
  std::vector<std::shared_ptr<queue_port>> out;
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return out;
  const auto where = vhost->snapshot();
  for (const auto& name : names) {
    if (const auto* queue = where->find_queue(name); queue != nullptr && *queue && (*queue)->port)
      out.push_back(port_of(**queue).shared_from_this());
  }
  return out;
}

std::optional<node_number> actor_registry::home_of_kind(std::string_view kind) const {
  if (const auto group = group_of(kind); group != group_id{}) return node_.groups->leader_of(group);
  return homes_ ? node_.access->snapshot()->home_of_kind(kind_in_name(kind)) : std::nullopt;
}

std::optional<node_number> actor_registry::home_of_actor(std::string_view name) const {
  const auto home = homes_ ? homes_->home_of(name) : std::nullopt;
  return !home || is_name_of_client(name) ? home : home_of_kind(name);
}

std::shared_ptr<const actor_kind> actor_registry::find_kind(std::string_view kind) const {
  const std::lock_guard guard{mutex_};
  const auto found = kinds_.find(kind);
  return found == kinds_.end() ? nullptr : found->second.kind;
}

void actor_registry::each_kind(const std::function<void(const actor_kind&, const kind_stats&)>& visit) const {
  const std::lock_guard guard{mutex_};
  for (const auto& [name, entry] : kinds_) visit(*entry.kind, entry.figures);
}

std::size_t actor_registry::awake_count() const {
  const std::lock_guard guard{mutex_};
  return awake_.size();
}

void actor_registry::each_awake(
    const std::function<void(const std::string& name, const queue_port& port)>& visit) const {
  const std::lock_guard guard{mutex_};
  for (const auto& [name, port] : awake_) visit(name, *port);
}

}  // namespace posthorn
