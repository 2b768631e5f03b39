#include "durable/activities/worker_queue.hpp"

#include "broker/interfaces/requests.hpp"
#include "broker/queues/dead_letters/recalled_requests.hpp"
#include "broker/queues/queue_port.hpp"
#include "durable/turns/json_bodies.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/topology.hpp"

#include <algorithm>

namespace posthorn::worker_queue {

void publish(raw_turn& turn, const std::string& queue, const attempt& next) {
  field_table headers{{"x-attempts", field_value::of_long(next.failures)}};
  if (next.heartbeat_timeout != 0)
    headers.set("x-heartbeat-timeout", field_value::of_long(next.heartbeat_timeout));
  // The mailbox accepts no expiration of more than ten years.
  turn.post_raw(
      queue, next.request,
      {.correlation = next.correlation,
       .with_reply_to = true,
       .headers = &headers,
       .message_id = next.message_id,
       .expiration = std::min<std::chrono::milliseconds>(next.expiration, std::chrono::days{3650})});
}

void recall(raw_turn& turn, const std::string& queue, std::string correlation) {
  const auto* const found = turn.context().where.find_queue(queue);
  if (found == nullptr || !(*found)->port) return;
  basic_properties properties;
  properties.delivery_mode = std::uint8_t{2};
  properties.priority = requests::urgent_priority;
  properties.type = std::string{recalled_requests::recall_type};
  properties.correlation_id = std::move(correlation);
  properties.reply_to = std::string{turn.self()};
  std::string encoded;
  encode_properties(properties, encoded);
  const auto port = port_of(**found).shared_from_this();
  turn.send_to({&port, 1}, make_envelope(recalled_requests::recall_exchange, queue,
                                         std::as_bytes(std::span{encoded}), /*persistent=*/true, {}));
}

// The queue dead-letters its requests to the actor 0. In a service, that actor has calls of its own.
std::string_view type_of(const envelope& message, const std::string& queue) {
  if (has_headers(message.properties())) {
    const auto headers = decode_table(headers_of(message.properties()));
    const auto* const last = headers ? headers->find("x-last-death-queue") : nullptr;
    if (last != nullptr && as_string(*last) == queue) return dropped_type;
  }
  return text_property(message.properties(), property::type).value_or("");
}

calls::attempt_end end_in(const envelope& reply, std::string_view type, capnp::StructSchema result_schema,
                          std::vector<std::byte>& result) {
  using end = calls::attempt_end::type;
  if (type == error_reply_type) return {end::rejected, error_in(reply)};
  if (type == dropped_type) return {end::failed, "a worker rejected the request, or it expired in the queue"};
  try {
    result = flat_body(result_schema, reply.body(), body_format::json);
    return {end::done};
  } catch (const unreadable_message& e) {
    return {end::unstorable, std::string{"a worker sent an unreadable reply: "} + e.what()};
  }
}

}  // namespace posthorn::worker_queue
