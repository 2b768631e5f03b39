#include "durable/turns/actor_port.hpp"

#include "actors/supervisor.hpp"
#include "broker/queues/loading/rebuild.hpp"
#include "broker/queues/replication/leadership_guard.hpp"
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
        return make_actor_mailbox(same, found.mailbox, pause, make(same));
      });
}

std::unique_ptr<mailbox_logic> make_led_actor(queue_port& port, const backoff& pause,
                                              std::unique_ptr<message_handler> handler,
                                              handler_maker make_handler) {
  const auto used = std::max(sequence{port.last_sequence},
                             read_or_stop(port, port.origin->node.store.replicas().used(port.id)));
  port.last_sequence = used.value;
  const auto kept = std::make_shared<std::unique_ptr<message_handler>>(std::move(handler));
  return within_lead(port, [&port, pause, used, kept, make = std::move(make_handler)] {
    const auto found = read_or_stop(port, port.lead->survey(port.id, {.used = used}));
    return make_actor_logic(port, found, pause, *kept ? std::move(*kept) : make(port), make);
  });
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
  auto handler = make_handler(*port);
  const auto& pause = spec.supervision.back_off;
  port->state = spec.lead
                    ? make_led_actor(*port, pause, std::move(handler), std::move(make_handler))
                    : make_actor_logic(*port, recovered, pause, std::move(handler), std::move(make_handler));
  auto supervision = spec.supervision;
  supervision.back_off = {};
  const auto id_in_kind = port->path.substr(port->path.rfind('/') + 1);
  auto child = child_of(node, port, supervision, id_in_kind, "durable actor", spec.what);
  child.has_worked = [weak = std::weak_ptr<queue_port>{port}] {
    const auto alive = weak.lock();
    return alive && alive->has_worked.exchange(false, std::memory_order_relaxed);
  };
  under.add(std::move(child));
  return port;
}

}  // namespace posthorn
