// The firehose: while its virtual host is traced, a copy of each message that this client publishes or gets goes to the exchange
// `amq.rabbitmq.trace`, with the routing key `publish.EXCHANGE` or `deliver.QUEUE`. The headers say what the message had.
#include "broker/actor_registry.hpp"
#include "gateway/amqp091/connection.hpp"
#include "gateway/amqp091/session.hpp"
#include "mailbox/message/properties.hpp"

#include <string>
#include <utility>

namespace posthorn::amqp091 {
namespace {

constexpr std::string_view trace_exchange = "amq.rabbitmq.trace";

field_table table_of(const basic_properties& p) {
  field_table out;
  const auto text = [&](const char* name, const std::optional<std::string>& value) {
    if (value) out.add(name, field_value::of_string(*value));
  };
  text("content_type", p.content_type);
  text("content_encoding", p.content_encoding);
  if (p.headers) out.add("headers", field_value::of_table(*p.headers));
  if (p.delivery_mode) out.add("delivery_mode", field_value::of_int(*p.delivery_mode));
  if (p.priority) out.add("priority", field_value::of_int(*p.priority));
  text("correlation_id", p.correlation_id);
  text("reply_to", p.reply_to);
  text("expiration", p.expiration);
  text("message_id", p.message_id);
  if (p.timestamp) out.add("timestamp", field_value::of_timestamp(*p.timestamp));
  text("type", p.type);
  text("user_id", p.user_id);
  text("app_id", p.app_id);
  text("cluster_id", p.cluster_id);
  return out;
}

field_value array_of_texts(const std::vector<std::string>& texts) {
  field_array out;
  for (const auto& each : texts) out.push_back(field_value::of_string(each));
  return field_value::of_array(std::move(out));
}

}  // namespace

void session::trace(const channel& c, const envelope& message, const std::string& key, field_table about) {
  // What is traced is not traced again.
  if (message.exchange() == trace_exchange) return;
  const auto properties = decode_properties(message.properties());
  about.add("exchange_name", field_value::of_string(message.exchange()));
  about.add("routing_keys", array_of_texts({std::string{message.routing_key()}}));
  about.add("properties", field_value::of_table(properties ? table_of(*properties) : field_table{}));
  about.add("node", field_value::of_string(server_.node.node_name()));
  about.add("connection", field_value::of_string(peer_));
  about.add("vhost", field_value::of_string(vhost_->name()));
  about.add("channel", field_value::of_int(c.number));
  about.add("user", field_value::of_string(terms_.user));
  basic_properties own;
  own.headers = std::move(about);
  std::string encoded;
  encode_properties(own, encoded);
  auto& node = server_.node.context();
  const auto where = vhost_->snapshot();
  const auto copy = make_envelope(trace_exchange, key.substr(0, envelope::name_size_max),
                                  std::as_bytes(std::span{encoded}), false, message.body());
  for (const auto& to : node.actors->route(*where, *copy, {.chance = node.next_chance()})) {
    arrived one;  // nobody waits for a confirm
    one.unstored.push_back({copy, {}, 0});
    to->post(std::move(one));
  }
}

void session::trace_publish(const channel& c, const envelope& message, const std::vector<queue_ptr>& queues) {
  std::vector<std::string> names;
  for (const auto& queue : queues) names.push_back(queue->name);
  field_table about;
  about.add("routed_queues", array_of_texts(names));
  trace(c, message, "publish." + std::string{message.exchange()}, std::move(about));
}

void session::trace_delivery(const channel& c, const delivery& what, const std::string& queue) {
  field_table about;
  about.add("redelivered", field_value::of_int(what.redelivered ? 1 : 0));
  trace(c, *what.message, "deliver." + queue, std::move(about));
}

}  // namespace posthorn::amqp091
