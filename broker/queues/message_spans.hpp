// The spans that a node exports for messages. Their attributes follow OpenTelemetry's conventions for messaging.
//
// Threads   any.
#pragma once

#include "broker/otlp/otlp_json.hpp"

#include <string>

namespace posthorn {

class arrival_times;
class envelope;
class trace_context;
struct delivery;
struct queue_origin;

// Returns a span with the ids of `own` and the attributes of a message for `destination`. The caller adds the rest.
[[nodiscard]] otlp_span message_span(const trace_context& own, std::string parent_id, const envelope& message,
                                     const std::string& destination);

// If the message belongs to a sampled trace, exports the time from its arrival in the queue until now. The node must have an
// exporter.
void export_delivery(const queue_origin& queue, const delivery& what, const arrival_times& arrivals);

}  // namespace posthorn
