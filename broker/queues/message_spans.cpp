#include "broker/queues/message_spans.hpp"

#include "broker/node_context.hpp"
#include "broker/otlp/span_exporter.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/arrival_times.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

otlp_span message_span(const trace_context& own, std::string parent_id, const envelope& message,
                       const std::string& destination) {
  otlp_span out{own.trace_id(), own.span_id(), std::move(parent_id), own.state()};
  out.attributes = {{"messaging.system", std::string{"posthorn"}},
                    {"messaging.destination.name", destination},
                    {"messaging.message.body.size", static_cast<std::int64_t>(message.body().size())}};
  if (const auto id = message_id_of(message.properties()))
    out.attributes.push_back({"messaging.message.id", std::string{*id}});
  return out;
}

void export_delivery(const queue_origin& queue, const delivery& what, const arrival_times& arrivals) {
  const auto parent = trace_context::of(what.message->properties());
  if (!parent || !parent->is_sampled()) return;
  const auto now = span_time();
  // No message refers to this span, so its id need not be the same after a restart.
  const auto own =
      parent->child(queue.name + '#' + std::to_string(what.at.value) + '@' + std::to_string(now));
  auto span = message_span(own, parent->span_id(), *what.message, queue.name);
  // Tracing systems group spans by name, so a name that the node has made up is left out.
  span.name = queue.name.starts_with("amq.gen-") ? "deliver" : "deliver " + queue.name;
  const auto arrived = arrivals.time_of(what.at);
  const auto waited = arrived == 0 ? 0 : std::max<std::int64_t>(0, queue.node.now() - arrived);
  span.began = now - waited * 1'000'000;
  span.ended = now;
  if (const auto vhost = queue.vhost.lock()) span.attributes.push_back({"posthorn.vhost", vhost->name()});
  span.attributes.push_back({"posthorn.message.requeues", std::int64_t{what.returns}});
  queue.node.exporter->add(std::move(span));
}

}  // namespace posthorn
