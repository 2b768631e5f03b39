#include "management/local/node_queues.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "actors/supervisor.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/queues/queue.hpp"
#include "broker/queues/working_port.hpp"
#include "durable/actor_registry.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "mailbox/message/field_table.hpp"
#include "management/local/queue_page.hpp"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

constexpr const char* actor_type = "actor";

http::argument_value to_argument(const field_value& value) {
  if (const auto number = as_integer(value)) return *number;
  if (const auto flag = as_bool(value)) return *flag;
  if (const auto text = as_string(value)) return std::string{*text};
  if (const auto* number = std::get_if<double>(&value.value)) return *number;
  if (const auto* number = std::get_if<float>(&value.value)) return double{*number};
  if (std::holds_alternative<std::monostate>(value.value)) return nullptr;
  if (const auto* table = as_table(value)) return boost::json::value(to_json(*table));
  if (as_array(value) != nullptr) {
    field_table only;
    only.add("", value);
    return to_json(only).at("");
  }
  return to_string(value);
}

std::uint64_t value_of(const std::atomic<std::uint64_t>& counter) {
  return counter.load(std::memory_order_relaxed);
}

// Null: the queue's messages are counted.
const char* uncounted_state_of(const queue_port& port) noexcept {
  switch (port.content.load(std::memory_order_relaxed)) {
    case queue_port::content_state::unread: return "starting";
    case queue_port::content_state::damaged: return "damaged";
    case queue_port::content_state::known: break;
  }
  return nullptr;
}

void add_counts(http::queue_summary& out, const queue_port& port) {
  out.messages_ready = value_of(port.ready);
  out.messages_unacknowledged = value_of(port.held);
  out.messages_delayed = value_of(port.delayed);
  out.messages_dead_waiting = value_of(port.dead_waiting);
  out.message_bytes = value_of(port.ready_size);
  // What a reader of a stream holds stays in the stream, and is read by others meanwhile.
  if (port.stream) out.messages_unacknowledged = 0;
  out.head_since = port.head_since.load(std::memory_order_relaxed);
  out.consumers = value_of(port.consumers);
  out.memory = value_of(port.resident);
  const auto* figures = port.known_figures();
  if (figures == nullptr) return;
  out.head_timestamp = figures->head_timestamp.load(std::memory_order_relaxed);
  const auto numbers = figures->numbers();
  const auto rates = figures->rates(port.origin->node.now());
  for (std::size_t i = 0; i < out.passed.size(); ++i) out.passed[i] = {numbers[i], rates[i]};
  out.ready_rate = rates[queue_event_count];
  out.unacknowledged_rate = rates[queue_event_count + 1];
}

http::queue_summary summary_of(const queue_definition& queue, const std::string& vhost,
                               const std::string& node) {
  http::queue_summary out;
  out.name = queue.name;
  out.vhost = vhost;
  out.node = node;
  out.durable = queue.durable;
  out.auto_delete = queue.auto_delete;
  out.exclusive = queue.owner.has_value();
  if (const auto arguments = decode_table(std::as_bytes(std::span{queue.arguments}))) {
    for (const auto& [name, value] : *arguments) out.arguments.emplace_back(name, to_argument(value));
  }
  if (!queue.port) {
    out.state = "starting";
    return out;
  }
  const working_port port{queue};
  out.group = queue.group.value;
  if (!queue.of_actor && port->is_quorum) out.type = "quorum";
  if (!queue.of_actor && port->stream) {
    const auto& figures = *port->stream;
    out.type = "stream";
    out.stream =
        http::stream_summary{value_of(figures.segments), value_of(figures.first_offset),
                             value_of(figures.next_offset), value_of(figures.lag_max), figures.lags()};
  }
  if (queue.of_actor) {
    out.type = actor_type;
    out.state = "asleep";
  } else {
    if (const auto* const state = uncounted_state_of(*port)) out.state = state;
    add_counts(out, *port);
  }
  return out;
}

// Nothing: it lives on this node.
std::optional<node_number> other_home_of(const queue_definition& queue, const node_context& node) {
  if (node.others == nullptr) return std::nullopt;
  auto home = queue.of_actor ? node.actors->home_of_actor(queue.name) : home_of(queue.id);
  if (const auto leader = queue.group == group_id{} ? std::nullopt : node.groups->leader_of(queue.group))
    home = leader;
  return home == node.number ? std::nullopt : home;
}

bool is_queue_down(const queue_definition& queue, const node_context& node) {
  if (node.others != nullptr && queue.group != group_id{}) return !node.groups->leader_of(queue.group);
  const auto home = other_home_of(queue, node);
  return home && !node.others->is_up(*home);
}

void add_home(http::queue_summary& out, const queue_definition& queue, const node_context& node) {
  if (const auto home = other_home_of(queue, node)) out.node = node.others->name_of(*home);
  if (is_queue_down(queue, node)) out.state = "down";
}

// Adds the policies that apply to the queue. As long as there are no policies, nothing is looked up.
void add_policies(http::queue_summary& out, const queue_definition& queue, const access_registry& now) {
  const auto vhost = queue.of_actor ? nullptr : now.find_vhost(out.vhost);
  if (!vhost || vhost->policies.ordinary.size() + vhost->policies.of_operator.size() == 0) return;
  const auto arguments = decode_table(std::as_bytes(std::span{queue.arguments}));
  auto applied =
      apply(vhost->policies, policy_subject_of(arguments ? *arguments : field_table{}), queue.name);
  out.policy = std::move(applied.policy);
  out.operator_policy = std::move(applied.operator_policy);
  for (const auto& [name, value] : applied.definition) {
    out.policy_definition.emplace_back(name, to_argument(value));
  }
}

// Durable actors' mailboxes are listed when they are awake, or bound to an exchange.
constexpr std::string_view actors_vhost_name = "/";

// As it stands in a list. `path` is that of its actor.
std::string_view state_of(const problem_list& problems, const std::string& path) {
  if (problems.has(problem_kind::given_up, path)) return "given_up";
  if (problems.has(problem_kind::unable, path)) return "unable";
  if (problems.has(problem_kind::failing, path)) return "failing";
  return "running";
}

std::string path_of(std::string_view vhost, std::string_view queue) {
  return "/vhosts/" + path_part(vhost) + "/queues/" + path_part(queue);
}

// Visits the durable actors of programs: the others are internal, or clients that wait for answers.
template <class Visit>
void each_awake_actor(broker& running, Visit&& visit) {
  running.context().actors->each_awake([&](const std::string& name, const queue_port& port) {
    if (port.durable && !is_internal_actor(name)) visit(name, port);
  });
}

http::queue_summary summary_of_actor(const std::string& name, const queue_port& port,
                                     const std::string& node) {
  http::queue_summary out;
  out.name = name;
  out.vhost = actors_vhost_name;
  out.type = actor_type;
  out.node = node;
  out.durable = true;
  add_counts(out, port);
  out.state = state_of(port.origin->node.problems, port.path);
  return out;
}

// Returns nullopt for an actor that sleeps without messages.
std::optional<http::queue_summary> find_actor_counts(const node_context& node, const std::string& name,
                                                     const std::string& node_name) {
  if (is_internal_actor(name) || name.find('/') == std::string::npos) return std::nullopt;
  if (const auto port = node.actors->find_awake(name))
    return port->durable ? std::optional{summary_of_actor(name, *port, node_name)} : std::nullopt;
  const auto asleep = node.actors->find_sleeper(name);
  if (!asleep) return std::nullopt;
  http::queue_summary out;
  out.name = name;
  out.vhost = actors_vhost_name;
  out.type = actor_type;
  out.node = node_name;
  out.durable = true;
  out.state = state_of(node.problems, actor_directory::path_of(name));
  if (out.state == "running") out.state = "asleep";
  out.messages_ready = asleep->message_count - asleep->delayed_count;
  out.messages_delayed = asleep->delayed_count;
  out.message_bytes = asleep->ready_size;
  out.head_since = asleep->head_since;
  return out;
}

void add_counts(http::queue_summary& out, const http::queue_summary& awake) {
  out.state = awake.state;
  out.messages_ready = awake.messages_ready;
  out.messages_unacknowledged = awake.messages_unacknowledged;
  out.messages_delayed = awake.messages_delayed;
  out.messages_dead_waiting = awake.messages_dead_waiting;
  out.message_bytes = awake.message_bytes;
  out.head_since = awake.head_since;
  out.head_timestamp = awake.head_timestamp;
  out.consumers = awake.consumers;
  out.memory = awake.memory;
  out.passed = awake.passed;
  out.ready_rate = awake.ready_rate;
  out.unacknowledged_rate = awake.unacknowledged_rate;
}

http::queue_summary summary_of(const queue_page::entry& one, broker& running, const access_registry& rules,
                               bool some_are_given_up, const std::string& node) {
  if (one.queue == nullptr) return summary_of_actor(std::string{one.name}, *one.awake, node);
  auto out = summary_of(*one.queue, std::string{one.vhost}, node);
  add_home(out, *one.queue, running.context());
  add_policies(out, *one.queue, rules);
  if (some_are_given_up && out.state == "running")
    out.state = state_of(running.context().problems, path_of(one.vhost, one.name));
  if (one.awake) add_counts(out, summary_of_actor(out.name, *one.awake, node));
  return out;
}

// Visits all queues, and has the processor fetch those that come next. Entry, definition, name and port lie far apart, and
// waiting for them one after the other took 50 ms for 50,000 queues.
template <class Visit>
void sweep_queues(const topology& within, const Visit& visit) {
  constexpr std::size_t ahead = 8;
  std::vector<const queue_ptr*> all;
  all.reserve(within.queue_count());
  within.for_each_queue([&](const queue_ptr& queue) { all.push_back(&queue); });
  for (std::size_t i = 0; i < all.size(); ++i) {
    if (i + 3 * ahead < all.size()) {
      __builtin_prefetch(all[i + 3 * ahead]);
      const auto &later = **all[i + 2 * ahead], &soon = **all[i + ahead];
      __builtin_prefetch(&later.name);
      __builtin_prefetch(&later.port);
      __builtin_prefetch(&later.of_actor);
      __builtin_prefetch(soon.name.data());
      if (soon.port) {
        const auto& port = port_of(soon);
        __builtin_prefetch(&port.stream);
        __builtin_prefetch(&port.ready);
        __builtin_prefetch(&port.dead_waiting);
        __builtin_prefetch(&port.in_turn);  // its figures stand right behind
      }
    }
    if (!(*all[i])->is_hidden()) visit(*all[i]);
  }
}

}  // namespace

std::optional<http::broker_view::listed_queues> list_queues(broker& running, const std::string& node_name,
                                                            std::optional<std::string_view> vhost,
                                                            const http::broker_view::range& which) {
  http::broker_view::listed_queues out;
  const auto rules = running.access();
  const auto& problems = running.context().problems;
  const bool some_are_given_up = !problems.of(problem_kind::given_up).empty();
  const auto state = [&](const queue_page::entry& one, const queue_port* awake) -> std::string_view {
    if (awake != nullptr) return state_of(problems, awake->path);
    if (one.queue->of_actor) return "asleep";
    if (is_queue_down(*one.queue, running.context())) return "down";
    if (const auto* const its = one.queue->port ? uncounted_state_of(port_of(*one.queue)) : nullptr)
      return its;
    return some_are_given_up ? state_of(problems, path_of(one.vhost, one.name)) : "running";
  };
  std::map<node_number, std::string> node_names;
  const auto node_of = [&](const queue_definition* queue) -> std::string_view {
    const auto home = queue == nullptr ? std::nullopt : other_home_of(*queue, running.context());
    if (!home) return node_name;
    const auto [known, is_new] = node_names.try_emplace(*home);
    if (is_new) known->second = running.context().others->name_of(*home);
    return known->second;
  };
  queue_page page{which, *rules, running.context().now(),
                  [&](const queue_page::entry& one, const queue_port* awake) {
                    return which.sort == "node" ? node_of(one.queue) : state(one, awake);
                  }};
  const auto offer = [&](std::string_view where, std::string_view name, const queue_definition* queue,
                         const queue_port* awake) {
    if (which.only_streams &&
        (queue == nullptr || queue->role != stream_role::plain || !queue->port || !port_of(*queue).stream))
      return;
    if (!which.node.empty() && node_of(queue) != which.node) return;
    if (which.is_actor_seen && (queue == nullptr || queue->of_actor) && !which.is_actor_seen(name)) return;
    ++out.unfiltered;
    if (which.chosen && !which.chosen(name)) return;
    ++out.total;
    page.offer(where, name, queue, awake);
  };
  std::vector<topology_ptr> looked_at;  // the page refers to their names and queues
  for (const auto& port : running.vhosts()) {
    if (vhost ? port->name() != *vhost : which.is_seen && !which.is_seen(port->name())) continue;
    const auto& snapshot = looked_at.emplace_back(port->snapshot());
    const std::string_view where = snapshot->vhost();
    std::unordered_map<std::string_view, const queue_definition*> bound;
    sweep_queues(*snapshot, [&](const queue_ptr& queue) {
      if (queue->of_actor) {
        if (which.with_actors) bound.emplace(queue->name, queue.get());
      } else {
        offer(where, queue->name, queue.get(), nullptr);
      }
    });
    if (which.with_actors && where == actors_vhost_name) {
      each_awake_actor(running, [&](const std::string& name, const queue_port& awake) {
        const auto its = bound.empty() ? decltype(bound)::node_type{} : bound.extract(name);
        offer(where, name, its ? its.mapped() : nullptr, &awake);
      });
    }
    for (const auto& [name, asleep] : bound) offer(where, name, asleep, nullptr);
  }
  if (looked_at.empty() && vhost) return std::nullopt;
  out.is_ordered = page.knows_order();
  const auto shown = page.finish();
  out.queues.reserve(shown.size());
  for (const auto& one : shown)
    out.queues.push_back(summary_of(one, running, *rules, some_are_given_up, node_name));
  return out;
}

std::optional<http::queue_summary> show_queue(broker& running, const std::string& node_name,
                                              std::string_view vhost, std::string_view name) {
  std::optional<http::queue_summary> out;
  bool is_queue = false;
  for (const auto& port : running.vhosts()) {
    if (port->name() != vhost) continue;
    const auto snapshot = port->snapshot();
    if (const auto* found = snapshot->find_queue(name); found != nullptr && !(*found)->is_hidden()) {
      out = summary_of(**found, port->name(), node_name);
      add_home(*out, **found, running.context());
      add_policies(*out, **found, *running.access());
      if (out->state == "running") out->state = state_of(running.context().problems, path_of(vhost, name));
      is_queue = !(*found)->of_actor;
    }
  }
  if (is_queue || vhost != actors_vhost_name) return out;
  const auto counts = find_actor_counts(running.context(), std::string{name}, node_name);
  if (!counts || !out) return counts ? counts : out;
  add_counts(*out, *counts);
  return out;
}

void add_queue_totals(broker& running, const std::function<bool(std::string_view)>& is_seen,
                      http::node_summary& out) {
  for (const auto& port : running.vhosts()) {
    if (is_seen && !is_seen(port->name())) continue;
    const auto snapshot = port->snapshot();
    out.queues += snapshot->declared_queue_count();
    out.exchanges += snapshot->exchange_count();
    if (port->name() == actors_vhost_name)
      out.messages_ready += running.context().durable->messages_asleep().ready;
    if (!is_seen) continue;
    const auto add = [&](const queue_port& numbers) {
      out.messages_ready += value_of(numbers.ready);
      if (!numbers.stream) out.messages_unacknowledged += value_of(numbers.held);
    };
    sweep_queues(*snapshot, [&](const queue_ptr& queue) {
      if (queue->of_actor || !queue->port) return;
      const working_port working{*queue};
      add(*working);
      out.consumers += value_of(working->consumers);
    });
    if (port->name() == actors_vhost_name)
      each_awake_actor(running, [&](const std::string&, const queue_port& actor) { add(actor); });
  }
  if (is_seen) return;
  // The queues themselves keep the sums of all.
  const auto& types = running.context().figures.queues;
  const auto now = [](const std::atomic<std::int64_t>& count) {
    return static_cast<std::uint64_t>(std::max<std::int64_t>(0, count.load(std::memory_order_relaxed)));
  };
  for (std::size_t i = 0; i < types.size(); ++i) {
    const auto type = static_cast<queue_type>(i);
    const auto ready = now(types[i].ready), consumers = now(types[i].consumers);
    out.messages_ready += ready;
    if (type != queue_type::stream) out.messages_unacknowledged += now(types[i].held);
    if (type == queue_type::stream) out.stream_messages = ready;
    if (type == queue_type::classic) out.classic_messages = ready;
    // The handler of an actor is the consumer of its mailbox, and is not a client.
    if (type != queue_type::actor) out.consumers += consumers;
  }
}

http::vhost_totals_summary totals_of_vhost(broker& running, std::string_view vhost) {
  http::vhost_totals_summary out;
  const auto port = running.find_vhost(std::string{vhost});
  if (!port) return out;
  const auto now = running.context().now();
  sweep_queues(*port->snapshot(), [&](const queue_ptr& queue) {
    if (queue->of_actor || !queue->port) return;
    const working_port working{*queue};
    const auto* const figures = working->known_figures();
    if (figures == nullptr) return;
    const auto numbers = figures->numbers();
    const auto rates = figures->rates(now);
    const auto add = [&](http::rated_counter& to, std::size_t at) {
      to.value += numbers[at];
      to.rate += rates[at];
    };
    for (std::size_t i = 0; i < out.passed.size(); ++i) add(out.passed[i], i);
    add(out.ready, queue_event_count);
    if (!port_of(*queue).stream) add(out.unacknowledged, queue_event_count + 1);
  });
  return out;
}

}  // namespace posthorn
