#include "broker/telemetry/node_totals.hpp"

#include "broker/node_context.hpp"

namespace posthorn {

void node_totals::watch() {
  if (const auto time = node_.now(); change_.is_due(time)) change_.mark(time, now());
}

node_totals::change::numbers node_totals::now() const {
  const auto& its = node_.figures;
  const auto& counters = node_.counters;
  std::int64_t ready = 0, held = 0;
  for (std::size_t type = 0; type < its.queues.size(); ++type) {
    ready += its.queues[type].ready.load(std::memory_order_relaxed);
    // What a reader of a stream holds stays in the stream.
    if (type != static_cast<std::size_t>(queue_type::stream))
      held += its.queues[type].held.load(std::memory_order_relaxed);
  }
  // In the order of `node_total`.
  return {its.count(node_event::received),
          counters.confirmed->value(),
          its.count(node_event::returned),
          its.count(node_event::dropped),
          its.count(queue_event::delivered),
          its.count(queue_event::delivered_no_ack),
          its.count(queue_event::fetched),
          its.count(queue_event::fetched_no_ack),
          its.count(queue_event::found_empty),
          its.count(queue_event::acknowledged),
          its.count(queue_event::redelivered),
          counters.messages_written->value(),
          ready,
          held,
          counters.connections_opened->value(),
          counters.connections_closed->value(),
          its.count(node_event::channel_opened),
          its.count(node_event::channel_closed),
          its.count(node_event::queue_declared),
          its.count(node_event::queue_created),
          its.count(node_event::queue_deleted)};
}

node_totals::change::rates node_totals::rates() const { return change_.per_second(node_.now(), now()); }

}  // namespace posthorn
