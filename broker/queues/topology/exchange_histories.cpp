#include "broker/queues/topology/exchange_histories.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/queue.hpp"

#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace posthorn {

void exchange_histories::remember(const topology& where, std::string_view name, const envelope_ptr& message) {
  const auto* exchange = where.find_exchange(name);
  if (exchange == nullptr || exchange->routes_as != exchange_type::recent_history) return;
  auto history = histories_.find(name);
  if (history == histories_.end()) {
    const auto arguments = decode_table(std::as_bytes(std::span{exchange->definition.arguments}));
    const recent_history made{recent_history::length_of(arguments ? *arguments : field_table{})};
    history = histories_.emplace(name, made).first;
  }
  history->second.remember(message);
}

void exchange_histories::replay(const binding_definition& to, const topology& where) {
  const auto history = histories_.find(to.source);
  if (history == histories_.end()) return;
  const auto* next = to.kind == destination_kind::exchange ? where.find_exchange(to.destination) : nullptr;
  const auto messages = history->second.messages();  // a copy: they may pass the same exchange once more
  std::map<std::shared_ptr<queue_port>, arrived> parcels;
  for (const auto& message : messages) {
    if (to.selector && !to.selector->matches(*message)) continue;
    std::vector<queue_ptr> targets;
    std::vector<std::string_view> passed;
    if (next != nullptr) {
      where.route(*next, message->routing_key(), message->properties(), targets,
                  {.chance = node_.next_chance(),
                   .histories = &passed,
                   .by_key_alone = message->by_key_alone(),
                   .is_first = true,
                   .message = message.get()});
    } else if (const auto* queue = where.find_queue(to.destination)) {
      targets.push_back(*queue);
    }
    for (const auto& queue : targets) {
      if (!queue->port) continue;
      if (auto target = node_.durable->port_for(*queue)) {
        parcels[std::move(target)].unstored.push_back({message, {}, 0});
      }
    }
    for (const auto name : passed) remember(where, name, message);
  }
  for (auto& [port, parcel] : parcels) port->post(std::move(parcel));
}

}  // namespace posthorn
