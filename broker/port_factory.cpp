#include "broker/queues/port_factory.hpp"

#include "access/definitions/unlimited_queues.hpp"
#include "actors/program_actor.hpp"
#include "actors/supervisor.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/kafka/coordinator.hpp"
#include "broker/kafka/partition.hpp"
#include "broker/queues/loading/rebuild.hpp"
#include "broker/queues/loading/when_read.hpp"
#include "broker/queues/queue.hpp"
#include "broker/queues/replication/leadership_guard.hpp"
#include "broker/queues/stream.hpp"
#include "broker/queues/topology/stateful_exchange.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "persist/replicas/replicas.hpp"

#include <algorithm>
#include <chrono>
#include <span>
#include <utility>

namespace posthorn {

namespace {

// A queue that fails has its own budget, so that a bad one never takes the others down. An operator may kill it as fast
// as he can type.
const child_spec queue_supervision{.name = "",
                                   .restart = restart_kind::transient,
                                   .shutdown = shutdown_rule::within(std::chrono::seconds{3}),
                                   .handler_limit = std::chrono::seconds{1},
                                   .budget = restart_intensity{1000, std::chrono::seconds{10}}};

stream_role role_of_port(const queue_port& port) {
  return port.rules()->stream.value_or(stream_rules{}).role;
}

const char* kind_in_tree(const queue_port& port) {
  if (port.is_proxy()) return "outbox";
  if (port.exchange) return "exchange";
  if (role_of_port(port) == stream_role::partition) return "partition";
  return role_of_port(port) == stream_role::coordinator ? "coordinator" : "queue";
}

std::unique_ptr<mailbox_logic> make_bare_logic(queue_port& port, const recovered_mailbox& recovered) {
  if (port.is_proxy()) return port.origin->node.others->make_outbox(port, recovered);
  if (port.exchange) return make_led_exchange_logic(port, recovered);
  if (role_of_port(port) == stream_role::partition) return kafka::make_partition_logic(port, recovered);
  if (role_of_port(port) == stream_role::coordinator) return kafka::make_coordinator_logic(port, recovered);
  return port.stream ? make_stream_logic(port, recovered) : make_queue_logic(port, recovered);
}

std::unique_ptr<mailbox_logic> make_logic(queue_port& port, const recovered_mailbox& recovered) {
  return rebuildable(port, make_bare_logic(port, recovered));
}

// A led port begins with what earlier leads have committed. It has no room for outboxes until that is counted.
std::unique_ptr<mailbox_logic> make_led_logic(queue_port& port) {
  return within_lead(port, [&port, used = sequence{port.last_sequence}, claim = port.claim_all_room()] {
    port.origin->node.faults.delay_count();
    const auto rules = port.rules();
    recovered_mailbox empty{.used = used};
    if (rules->stream) empty.segments = std::make_shared<stream_segments>(rules->stream->segment_size_max);
    if (rules->deduplicates) empty.keys = std::make_shared<recovered_keys>();
    return make_logic(port, read_or_stop(port, port.origin->journal.survey(port.id, std::move(empty))));
  });
}

// The actors of a kind share a line, so that its backlog delays no other kind.
template <caf::spawn_options Options>
caf::actor start_program_actor(node_context& node, const std::shared_ptr<queue_port>& port) {
  const auto line = std::hash<std::string_view>{}(kind_in_name(port->origin->name));
  const worker_actor worker = node.system.spawn<program_actor<worker_shell<queue_port>>, Options>(
      std::weak_ptr<queue_port>{port}, line);
  port->in.attach(worker);
  return caf::actor_cast<caf::actor>(worker);
}

caf::actor start(node_context& node, const std::shared_ptr<queue_port>& port, runs what) {
  switch (what) {
    case runs::own_code: return start_worker(node.system, port);
    case runs::handlers:
      // It starts with its first wake-up, which follows at once.
      return start_program_actor<caf::lazy_init>(node, port);
    case runs::waiting_handlers: break;
  }
  // In a simulation, there is one thread.
  if (node.simulated != nullptr) return start(node, port, runs::handlers);
  return start_program_actor<caf::detached>(node, port);
}

// The rules that the queue's arguments and the policies that apply to it give it [amqp 20].
mailbox_rules rules_now(const queue_definition& queue, const std::string& vhost, node_context& node) {
  if (queue.name == kept_queue) return kept_queue_rules(node.limits.kept_size_max);
  field_table arguments;
  if (!queue.arguments.empty()) {
    if (auto decoded = decode_table(std::as_bytes(std::span{queue.arguments})))
      arguments = std::move(*decoded);
  }
  const auto vhost_rules = node.access->snapshot()->find_vhost(vhost);
  return vhost_rules ? queue_rules_in(*vhost_rules, queue.name, arguments) : rules_of(arguments);
}

}  // namespace

child_definition child_of(node_context& node, const std::shared_ptr<queue_port>& port,
                          const child_spec& supervision, const std::string& name, const char* kind,
                          runs what) {
  child_definition child;
  child.spec = supervision;
  child.spec.name = path_part(name);
  child.kind = kind;
  const std::weak_ptr<queue_port> weak = port;
  // Nobody else has a led port once its lead is over, and its actor still has to hear of that.
  child.start = [&node, weak, what, kept = port->lead ? port : nullptr]() -> caf::actor {
    const auto alive = weak.lock();
    if (!alive) return {};
    if (!alive->state) alive->state = make_logic(*alive, {});
    return start(node, alive, what);
  };
  child.stop = [weak](const caf::actor& running) {
    if (const auto alive = weak.lock()) alive->post(finish_queue{running.address()});
  };
  child.figures = [weak]() -> actor_figures {
    const auto alive = weak.lock();
    if (!alive) return {};
    auto figures = figures_of(*alive);
    const auto* type = alive->in_turn.load(std::memory_order_relaxed);
    if (figures.busy_for.count() > 0 && type != nullptr) figures.busy_with = *type;
    return figures;
  };
  return child;
}

std::unique_ptr<mailbox_logic> rebuildable(queue_port& port, std::unique_ptr<mailbox_logic> first) {
  return rebuilt_after_failure(port, std::move(first), [](queue_port& same, const stored_content& found) {
    return same.exchange && !same.is_proxy() ? rebuild_exchange_logic(same, found)
                                             : make_bare_logic(same, found.mailbox);
  });
}

// An outbox that was empty at the start does not know its last sequence, and a receipt may still name that.
void make_proxy(queue_port& port) {
  port.remote_home = home_of(port.id);
  port.last_sequence = std::max(port.last_sequence.load(), port.origin->node.incarnation << 42U);
}

std::shared_ptr<queue_port> add_outbox(node_context& node, supervisor& under, mailbox_id id,
                                       const recovered_mailbox& recovered, std::shared_ptr<journal> lead) {
  auto port = std::make_shared<queue_port>();
  const auto name = "outbox-" + std::to_string(id.value);
  port->origin = std::make_unique<const queue_origin>(
      queue_origin{node, lead ? *lead : *node.journal, node.actors_vhost, name});
  port->described = "an outbox";
  port->id = id;
  port->durable = true;
  port->lead = std::move(lead);
  make_proxy(*port);
  if (port->lead) port->last_sequence = recovered.used.value;
  port->state = port->lead ? make_led_logic(*port) : make_logic(*port, recovered);
  under.add(child_of(node, port, queue_supervision, name, "outbox"));
  return port;
}

std::shared_ptr<queue_port> add_led_queue(const queue_port& proxy, std::shared_ptr<journal> lead) {
  const auto& origin = *proxy.origin;
  auto port = std::make_shared<queue_port>();
  port->origin = std::make_unique<const queue_origin>(
      queue_origin{origin.node, *lead, origin.vhost, origin.name, origin.auto_delete});
  port->described = proxy.described;
  port->id = proxy.id;
  port->durable = true;
  port->group = proxy.group;
  port->lead = std::move(lead);
  port->last_sequence = read_or_stop(*port, origin.node.store.replicas().used(port->id)).value;
  port->set_rules(*proxy.rules());
  port->is_quorum = proxy.is_quorum;
  if (proxy.stream) port->stream = std::make_unique<stream_figures>();
  port->exchange = proxy.exchange;
  port->delays = proxy.delays;
  if (proxy.predecessor) port->delivered_up_to = proxy.predecessor->delivered_up_to.exchange(sequence_end);
  if (port->stream && role_of_port(*port) == stream_role::plain) skip_lost_offsets(*port);
  port->state = make_led_logic(*port);
  if (const auto vhost = origin.vhost.lock()) {
    const auto& under = port->exchange ? vhost->exchanges : vhost->queues;
    under->add(child_of(origin.node, port, queue_supervision, origin.name, kind_in_tree(*port)));
  }
  return port;
}

std::shared_ptr<queue_port> add_queue(node_context& node, const std::shared_ptr<vhost_port>& vhost,
                                      const queue_definition& queue, const recovered_mailbox& recovered) {
  auto port = std::make_shared<queue_port>();
  port->origin = std::make_unique<const queue_origin>(
      queue_origin{node, *node.journal, vhost, queue.name, queue.auto_delete});
  port->described = "queue '" + queue.name + "' in vhost '" + vhost->name() + "'";
  port->id = queue.id;
  port->durable = queue.durable;
  port->last_sequence = std::max(recovered.last, recovered.used).value;
  port->set_rules(rules_now(queue, vhost->name(), node));
  port->is_quorum = port->rules()->quorum;
  if (port->rules()->stream) port->stream = std::make_unique<stream_figures>();
  if (node.groups != nullptr && queue.group != group_id{}) {
    port->group = queue.group;
    make_proxy(*port);
    node.groups->on_defined(port);
    return port;
  }
  if (!node.is_home(queue.id)) make_proxy(*port);
  if (port->stream && !port->is_proxy() && !recovered.is_unread && role_of_port(*port) == stream_role::plain)
    skip_lost_offsets(*port);
  auto child = child_of(node, port, queue_supervision, queue.name, kind_in_tree(*port));
  if (recovered.is_unread) port->state = when_read(*port, recovered, make_logic);
  // Retention, feeds and the expiry of offsets go on without a client.
  if (role_of_port(*port) != stream_role::plain && !port->is_proxy()) {
    if (!port->state) port->state = make_logic(*port, recovered);
  } else if (recovered.is_unread || (recovered.count == 0 && recovered.binned.empty() &&
                                     (!port->rules()->expires || port->is_proxy()))) {
    port->is_wanted = false;
    child.is_wanted = [weak = std::weak_ptr<queue_port>{port}] {
      const auto alive = weak.lock();
      return alive && alive->is_wanted;
    };
  } else {
    port->state = make_logic(*port, recovered);
  }
  vhost->queues->add(std::move(child));
  return port;
}

void apply_policies_to(const queue_definition& queue, const std::string& vhost, node_context& node) {
  if (!queue.port || queue.of_actor) return;
  auto& port = port_of(queue);
  auto next = rules_now(queue, vhost, node);
  if (next == *port.rules()) return;
  const bool may_end = next.expires.has_value();
  port.set_rules(std::move(next));
  // A queue that nobody has used yet looks at its rules when it begins.
  if (may_end || port.is_wanted) port.post(change_rules{});
}

std::shared_ptr<queue_port> make_forwarding_port(mailbox_id id, const std::string& actor,
                                                 std::function<bool(queue_message&)> elsewhere) {
  auto port = std::make_shared<queue_port>();
  port->id = id;
  port->durable = true;
  port->described = "actor '" + actor + "'";
  port->elsewhere = std::move(elsewhere);
  port->closed = true;
  (void)port->in.close();
  return port;
}

}  // namespace posthorn
