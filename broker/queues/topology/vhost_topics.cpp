#include "broker/queues/topology/vhost_topics.hpp"

#include "broker/queues/queue_port.hpp"
#include "mailbox/routing/topics.hpp"

#include <sodium.h>

#include <set>
#include <string_view>

namespace posthorn {

void choose_topic_ids(declare_exchange& command, node_context& node) {
  if (!kafka::declares_topic(command)) return;
  if (command.topic_id.empty()) {
    expects(sodium_init() >= 0, "libsodium starts");
    kafka::topic_id id{};
    randombytes_buf(id.data(), id.size());
    id[0] &= std::byte{0x7f};  // Command lines would take an id that begins with '-' for a flag.
    command.topic_id = kafka::topic_id_text(id);
  }
  if (node.schema != nullptr) return;
  command.partition_ids.resize(static_cast<std::size_t>(kafka::requested_partitions(command)));
  for (auto& id : command.partition_ids) id = node_context::next_id<mailbox_id>(node.last_mailbox);
}

std::string actor_to_bind(const bind& command) {
  const auto& name = command.destination;
  return !name.empty() && name.find('/') == name.size() - 1 ? name + "0" : name;
}

void notify_partitions(const topology& published, const topology::changes& changes) {
  std::set<std::string_view> names;
  for (const auto& change : changes) {
    if (const auto* made = std::get_if<exchange_added>(&change)) names.insert(made->exchange.name);
    if (const auto* added = std::get_if<queue_added>(&change);
        added != nullptr && added->queue->role == stream_role::partition)
      names.insert(kafka::topic_of_partition(added->queue->name));
    if (const auto* bound = std::get_if<binding_added>(&change)) names.insert(bound->binding->source);
    if (const auto* unbound = std::get_if<binding_removed>(&change)) names.insert(unbound->binding->source);
  }
  for (const auto name : names) {
    const auto* topic = kafka::find_topic(published, name);
    for (std::int32_t index = 0; topic != nullptr && index < topic->topic->partition_count; ++index) {
      const auto partition = kafka::find_partition(published, name, index);
      if (!partition || !partition->port) continue;
      auto& port = port_of(*partition);
      if (const auto running = port.is_proxy() ? port.led.load() : port.shared_from_this())
        running->post(change_rules{});
    }
  }
}

topology::changes announced_changes(topology::changes changes) {
  std::erase_if(changes, [](const topology_change& change) {
    if (const auto* added = std::get_if<queue_added>(&change)) return added->queue->is_hidden();
    if (const auto* removed = std::get_if<queue_removed>(&change)) return removed->queue->is_hidden();
    if (const auto* gone = std::get_if<exchange_removed>(&change))
      return gone->exchange.name == kafka::groups_topic;
    const auto* made = std::get_if<exchange_added>(&change);
    return made != nullptr && (made->is_update || made->exchange.name == kafka::groups_topic);
  });
  return changes;
}

}  // namespace posthorn
