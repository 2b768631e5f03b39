#include "durable/turns/actor_port.hpp"

#include "actors/supervisor.hpp"
#include "broker/queues/loading/rebuild.hpp"
#include "broker/queues/replication/leadership_guard.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/turns/actor_mailbox.hpp"
#include "durable/turns/message_handler.hpp"
#include "persist/replicas/replicas.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {
namespace {

std::unique_ptr<mailbox_logic> make_actor_logic(queue_port& port, const recovered_mailbox& recovered,
                                                const backoff& pause, std::unique_ptr<message_handler> first,
                                                handler_maker make_handler) {
  return rebuilt_after_failure(
      port, make_actor_mailbox(port, recovered, pause, std::move(first)),
      [pause, make = std::move(make_handler)](queue_port& same, const stored_content& found) {
        if (same.scheduled) same.scheduled->inherited = {same.last_sequence};
        return make_actor_mailbox(same, found.mailbox, pause, make(same));
      });
}

// The mailbox gets the times of its retries later. Only those that the store has must outlast a restart.
std::shared_ptr<const past_deliveries> counts_in(const sleeper& slept, const past_deliveries& stored) {
  if (!slept.was_awake) return slept.deliveries;
  auto out = std::make_shared<past_deliveries>(*slept.deliveries);
  for (auto& one : out->returned) {
    const auto found =
        std::ranges::lower_bound(stored.returned, one.at, {}, &past_deliveries::returned_message::at);
    one.change = found != stored.returned.end() && found->at == one.at ? found->change : modification{};
  }
  return out;
}

// Later messages come to the mailbox as `arrived`.
recovered_mailbox read_mailbox(queue_port& port, sequence used) {
  const auto& store = port.origin->node.store;
  auto found = read_or_stop(port, port.lead ? port.lead->survey(port.id, {.used = used})
                                            : store.survey(port.id, {.used = used}, used));
  if (const auto* const slept = port.scheduled->slept.get(); slept != nullptr && slept->deliveries) {
    const bool may_have_delays =
        slept->was_awake && slept->delayed_count != 0 && !port.lead && found.count != 0;
    found.deliveries =
        counts_in(*slept, may_have_delays
                              ? read_or_stop(port, store.read_deliveries(port.id, {found.first, found.last}))
                              : past_deliveries{});
  } else if (!port.lead && found.count != 0) {
    found.deliveries = std::make_shared<const past_deliveries>(
        read_or_stop(port, store.read_deliveries(port.id, {found.first, found.last})));
  }
  return found;
}

// The actor reads its messages on its own thread. The store has nothing under the id of a new one.
std::unique_ptr<mailbox_logic> make_reading_actor(queue_port& port, bool is_new, const backoff& pause,
                                                  std::unique_ptr<message_handler> handler,
                                                  handler_maker make_handler) {
  auto used = sequence{port.last_sequence};
  if (port.lead && !is_new)
    used = std::max(used, read_or_stop(port, port.origin->node.store.replicas().used(port.id)));
  port.last_sequence = used.value;
  const auto kept = std::make_shared<std::unique_ptr<message_handler>>(std::move(handler));
  return within_lead(port, [&port, is_new, pause, used, kept, make = std::move(make_handler)] {
    return make_actor_logic(port, is_new ? recovered_mailbox{.used = used} : read_mailbox(port, used), pause,
                            *kept ? std::move(*kept) : make(port), make);
  });
}

// Senders and reports read these figures before the actor has counted its messages.
void restore_figures(queue_port& port, const sleeper& slept) {
  port.ready = slept.ready_count;
  port.ready_size = slept.ready_size;
  port.delayed = slept.delayed_count;
  port.held = slept.message_count - slept.ready_count - slept.delayed_count;
  port.head_since = slept.head_since;
  port.stands_since = slept.stands_since;
  port.turns.last_at = slept.last_turn_at;
  port.turns.failures = slept.failure_count;
  port.scheduled->has_caller = slept.cause == wait_cause::called;
  if (slept.was_awake) port.scheduled->inherited = slept.inherited;
}

}  // namespace

std::shared_ptr<queue_port> add_actor(node_context& node, supervisor& under, actor_mailbox_spec spec,
                                      const recovered_mailbox& recovered, handler_maker make_handler) {
  auto port = std::make_shared<queue_port>(
      spec.kind_rules ? std::move(spec.kind_rules)
                      : std::make_shared<const mailbox_rules>(std::move(spec.rules)));
  port->id = spec.id;
  port->durable = spec.durable;
  port->path = std::move(spec.path);
  port->is_new = spec.is_new;
  port->described.reserve(spec.name.size() + 8);
  port->described.append("actor '").append(spec.name).append("'");
  port->last_sequence = std::max(recovered.last, recovered.used).value;
  port->origin = std::make_unique<const queue_origin>(
      queue_origin{node, spec.lead ? *spec.lead : *node.journal, node.actors_vhost, std::move(spec.name)});
  port->lead = spec.lead;
  port->group = port->origin->journal.group();
  port->scheduled = std::move(spec.scheduled);
  const auto* const slept = port->scheduled ? port->scheduled->slept.get() : nullptr;
  if (port->scheduled) port->scheduled->inherited = {port->last_sequence};
  if (slept != nullptr) restore_figures(*port, *slept);
  auto handler = make_handler(*port);
  const auto size = actor_scheduler::size_with_state(handler->state_size());
  const auto& pause = spec.supervision.back_off;
  port->state =
      spec.lead || slept != nullptr
          ? make_reading_actor(*port, spec.is_new, pause, std::move(handler), std::move(make_handler))
          : make_actor_logic(*port, recovered, pause, std::move(handler), std::move(make_handler));
  auto supervision = spec.supervision;
  supervision.back_off = {};
  const auto id_in_kind = port->path.substr(port->path.rfind('/') + 1);
  auto child = child_of(node, port, supervision, id_in_kind, "durable actor", spec.what);
  child.has_worked = [weak = std::weak_ptr<queue_port>{port}] {
    const auto alive = weak.lock();
    return alive && alive->has_worked.exchange(false, std::memory_order_relaxed);
  };
  if (port->scheduled) scheduler_of(node).add(*port, size, spec.is_admitted);
  under.add(std::move(child));
  return port;
}

}  // namespace posthorn
