// How a virtual host comes to life: from what the store held, its topology, its queues, and the supervisors of all.
#include "actors/supervisor.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/transactions.hpp"
#include "broker/limits/quota_registry.hpp"
#include "broker/queues/queue.hpp"
#include "broker/queues/replication/succession.hpp"
#include "broker/queues/topology/alternate_exchanges.hpp"
#include "broker/queues/topology/late_mailbox.hpp"
#include "broker/queues/topology/stateful_exchange.hpp"
#include "broker/queues/vhost.hpp"

#include <map>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

// A binding that leads to no queue leads to a durable actor, which was there before it could be bound.
queue_ptr bound_actor(node_context& node, const binding_definition& binding) {
  if (node.schema != nullptr || binding.destination.find('/') != std::string::npos)
    return actor_definition(node, binding.destination);
  node.log(
      node_context::severity::warning,
      "the binding of exchange '" + binding.source + "' to '" + binding.destination +
          "' has a destination that is not in the store: messages for it are unroutable; remove the binding");
  return nullptr;
}

// Messages under the id of another node's queue that a group has adopted since are an outbox, which is still to be delivered.
// The owner node first finishes the queue's prepared transactions, because the group does not get their records.
std::shared_ptr<queue_port> add_recovered_queue(node_context& node, const std::shared_ptr<vhost_port>& vhost,
                                                const queue_definition& queue,
                                                const recovered_mailbox& recovered) {
  auto port = add_queue(node, vhost, queue, recovered);
  if (port->is_replicated() && recovered.count != 0 &&
      (!node.is_home(queue.id) || !node.transaction_manager->holds_of(*node.journal, queue.id).empty())) {
    auto before = queue;
    before.group = {};
    succeed(*add_queue(node, vhost, before, recovered), port);
  }
  return port;
}

std::shared_ptr<queue_port> add_recovered_exchange(node_context& node,
                                                   const std::shared_ptr<vhost_port>& vhost,
                                                   const exchange_definition& exchange,
                                                   const recovered_mailbox& recovered,
                                                   const recovered_exchange& kept) {
  auto port = add_exchange_actor(node, vhost, exchange, recovered, kept);
  if (port->is_replicated() && !node.is_home(exchange.id) && recovered.count != 0) {
    auto before = exchange;
    before.group = {};
    succeed(*add_exchange_actor(node, vhost, before, recovered, kept), port);
  }
  return port;
}

}  // namespace

made_vhost make_vhost(node_context& node, const std::string& name, recovered_vhost recovered,
                      const std::map<mailbox_id, recovered_mailbox>& mailboxes,
                      const std::map<mailbox_id, recovered_exchange>& stateful_exchanges) {
  topology first{name};
  if (node.schema != nullptr) first.prefer_home(node.number);
  for (auto& e : recovered.exchanges) first.restore(std::move(e));
  for (const auto& q : recovered.queues) first.restore(q);
  for (const auto& b : recovered.bindings) {
    if (b.kind != destination_kind::queue || first.find_queue(b.destination) != nullptr) continue;
    if (first.is_kind_feed(b.source, b.destination)) continue;
    if (auto actor = bound_actor(node, b)) first.restore(*actor);
  }
  for (auto& b : recovered.bindings) first.restore(std::move(b));
  auto port = std::make_shared<vhost_port>(node, name, std::make_shared<const topology>(first));
  port->account = node.quotas->account_of(name);
  make_late_entries(node, port);
  port->queues =
      supervisor::make(node.system, {.how = strategy::dynamic}, {}, node.on_supervision_event).value();
  port->exchanges =
      supervisor::make(node.system, {.how = strategy::dynamic}, {}, node.on_supervision_event).value();
  std::vector<exchange_definition> keeping;
  first.for_each_exchange([&](const exchange_state& exchange) {
    if (exchange.definition.id.value != 0) keeping.push_back(exchange.definition);
  });
  for (const auto& e : keeping) {
    const auto found = mailboxes.find(e.id);
    const auto kept = stateful_exchanges.find(e.id);
    first.attach_exchange(
        e.name,
        add_recovered_exchange(node, port, e, found == mailboxes.end() ? recovered_mailbox{} : found->second,
                               kept == stateful_exchanges.end() ? recovered_exchange{} : kept->second));
  }
  for (const auto& q : recovered.queues) {
    const auto found = mailboxes.find(q.id);
    first.attach(
        q.id, q.name,
        add_recovered_queue(node, port, q, found == mailboxes.end() ? recovered_mailbox{} : found->second));
  }
  if (const auto vhost_rules = node.access->snapshot()->find_vhost(name)) {
    set_alternates(first, vhost_rules->policies);
  }
  first.count_version();
  port->publish(std::make_shared<const topology>(std::move(first)));

  child_definition queues;
  queues.spec.name = "queues";
  queues.as_supervisor = port->queues;
  child_definition exchanges;
  exchanges.spec.name = "exchanges";
  exchanges.as_supervisor = port->exchanges;
  // The vhost's actor, which adds queues, stops first.
  auto tree = supervisor::make(node.system, {.intensity = node_context::restart_limit},
                               {std::move(queues), std::move(exchanges), vhost_child(node, port)},
                               node.on_supervision_event);
  return {std::move(port), std::move(tree).value()};
}

}  // namespace posthorn
