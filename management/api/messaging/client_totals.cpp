#include "management/api/messaging/client_totals.hpp"

#include "mailbox/message/field_table.hpp"

#include <cstddef>
#include <span>

namespace posthorn::http {
namespace {

// Gives the prefetch that is used up while messages wait; 0: none is.
std::uint16_t spent_prefetch(const channel_report& channel) {
  for (const auto& consumer : channel.consumers) {
    if (!consumer.acknowledges || !consumer.has_more) continue;
    if (consumer.prefetch != 0 && consumer.held >= consumer.prefetch) return consumer.prefetch;
    if (channel.prefetch_of_all != 0 && channel.unacknowledged >= channel.prefetch_of_all)
      return channel.prefetch_of_all;
  }
  return 0;
}

std::string hindrance_of(const client_report& client) {
  if (client.state == "blocked")
    return client.alarm.find("disk") == std::string::npos ? "memory" : "disk space";
  if (client.reads_slowly) return "its own reading";
  // Publishes are held back until those before them are settled, for which queues need the disk.
  if (client.state == "flow") return "disk";
  for (const auto& channel : client.channels) {
    if (const auto prefetch = spent_prefetch(channel); prefetch != 0)
      return "prefetch " + std::to_string(prefetch);
  }
  return {};
}

}  // namespace

client_totals totals_of(const client_report& client) {
  client_totals out;
  for (const auto& channel : client.channels) {
    out.publish_rate += channel.rates[static_cast<std::size_t>(node_total::publish)];
    for (const auto way :
         {node_total::deliver, node_total::deliver_no_ack, node_total::get, node_total::get_no_ack})
      out.deliver_rate += channel.rates[static_cast<std::size_t>(way)];
    out.unacknowledged += channel.unacknowledged;
  }
  out.waits_for = hindrance_of(client);
  return out;
}

std::string connection_name_of(const client_report& client) {
  const auto address = [](const std::string& host, std::uint16_t port) {
    return (host.find(':') == std::string::npos ? host : '[' + host + ']') + ':' + std::to_string(port);
  };
  return address(client.peer_host, client.peer_port) + " -> " + address(client.host, client.port);
}

std::string given_name_of(const client_report& client, std::string_view fallback) {
  const auto table = decode_table(std::as_bytes(std::span{client.properties}));
  if (!table) return client.client_id;
  std::string out;
  for (const auto& [name, value] : *table) {
    const auto text = as_string(value).value_or("");
    if (name == "connection_name" && !text.empty()) return std::string{text};
    if (!fallback.empty() && name == fallback) out = text;
  }
  return client.client_id.empty() ? out : client.client_id;
}

}  // namespace posthorn::http
