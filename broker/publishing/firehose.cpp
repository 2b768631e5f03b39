#include "broker/publishing/firehose.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/queue_port.hpp"
#include "mailbox/message/properties.hpp"

#include <string>
#include <utility>

namespace posthorn {
namespace {

struct firehose_source {
  node_context& node;
  const vhost_port& vhost;
  std::string_view connection, user;
};

firehose_source firehose_source_of(const client_identity& client) {
  return {client.node.context(), client.vhost, client.connection, client.user};
}

field_table traced_properties(const basic_properties& p) {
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

// Returns the function that sends the copy.
std::function<void()> prepare_traced_copy(const firehose_source& client, std::uint16_t channel,
                                          const envelope& message, const std::string& key,
                                          field_table about) {
  // What is traced is not traced again.
  if (message.exchange() == firehose_exchange) return [] {};
  const auto properties = decode_properties(message.properties());
  about.add("exchange_name", field_value::of_string(message.exchange()));
  about.add("routing_keys", array_of_texts({std::string{message.routing_key()}}));
  about.add("properties", field_value::of_table(properties ? traced_properties(*properties) : field_table{}));
  about.add("node", field_value::of_string(client.node.node_name));
  about.add("connection", field_value::of_string(client.connection));
  about.add("vhost", field_value::of_string(client.vhost.name()));
  about.add("channel", field_value::of_int(channel));
  about.add("user", field_value::of_string(client.user));
  basic_properties own;
  own.headers = std::move(about);
  std::string encoded;
  encode_properties(own, encoded);
  auto& node = client.node;
  const auto where = client.vhost.snapshot();
  const auto copy = make_envelope(firehose_exchange, key.substr(0, envelope::name_size_max),
                                  std::as_bytes(std::span{encoded}), false, message.body());
  return [copy, targets = node.durable->route(*where, *copy, {.chance = node.next_chance()})] {
    for (const auto& to : targets) {
      arrived one;  // nobody waits for a confirm
      one.unstored.push_back({copy, {}, 0});
      to->post(std::move(one));
    }
  };
}

std::function<void()> prepare_publish_copy(const firehose_source& from, std::uint16_t channel,
                                           const envelope& message, const std::vector<std::string>& queues) {
  field_table about;
  about.add("routed_queues", array_of_texts(queues));
  return prepare_traced_copy(from, channel, message, "publish." + std::string{message.exchange()},
                             std::move(about));
}

}  // namespace

void copy_publish_to_firehose(const client_identity& client, std::uint16_t channel, const envelope& message,
                              const std::vector<queue_ptr>& queues) {
  std::vector<std::string> names;
  names.reserve(queues.size());
  for (const auto& queue : queues) names.push_back(queue->name);
  prepare_publish_copy(firehose_source_of(client), channel, message, names)();
}

std::function<void()> prepare_firehose_copy(node_context& node, const vhost_port& vhost,
                                            std::string_view sender, const envelope& message,
                                            const std::vector<std::shared_ptr<queue_port>>& targets) {
  std::vector<std::string> names;
  names.reserve(targets.size());
  for (const auto& port : targets) names.push_back(port->origin ? port->origin->name : port->described);
  return prepare_publish_copy({node, vhost, sender, ""}, 0, message, names);
}

void copy_delivery_to_firehose(const client_identity& client, std::uint16_t channel, const delivery& what,
                               std::string_view queue) {
  field_table about;
  about.add("redelivered", field_value::of_int(what.redelivered ? 1 : 0));
  prepare_traced_copy(firehose_source_of(client), channel, *what.message, "deliver." + std::string{queue},
                      std::move(about))();
}

}  // namespace posthorn
