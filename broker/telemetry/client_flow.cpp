#include "broker/telemetry/client_flow.hpp"

#include "mailbox/message/field_table.hpp"

#include <span>

namespace posthorn {

std::string flow_name_of(std::string_view properties, const std::string& user) {
  constexpr std::size_t size_max = 200;
  const auto table = decode_table(std::as_bytes(std::span{properties}));
  const auto* const given = table ? table->find("connection_name") : nullptr;
  const auto name = given == nullptr ? std::nullopt : as_string(*given);
  return name && !name->empty() ? std::string{name->substr(0, size_max)} : user;
}

void client_flow::on_published(std::string_view exchange, const std::vector<queue_ptr>& queues) {
  auto found = published_.find(exchange);
  if (found == published_.end()) found = published_.try_emplace(std::string{exchange}).first;
  ++found->second.published;
  for (const auto& queue : queues) ++found->second.copies[queue];
}

void client_flow::commit() {
  flow_batch batch;
  for (const auto& [exchange, counts] : published_) {
    flow_end sender{flow_role::publisher, name_};
    if (!exchange.empty()) {
      batch.add(meter_, {vhost_, sender, {flow_role::exchange, exchange}}, counts.published);
      sender = {flow_role::exchange, exchange};
    }
    for (const auto& [queue, count] : counts.copies) {
      // The mailbox in which an exchange keeps messages has no name. That exchange counts them when it routes them.
      if (queue->name.empty()) continue;
      if (queue->of_actor && queue->name.starts_with("clients/")) continue;
      batch.add(meter_, {vhost_, sender, flow_end::of_mailbox(queue->name, queue->of_actor)}, count);
    }
  }
  for (const auto& [queue, count] : delivered_) {
    if (queue->port == nullptr) continue;  // direct replies have no queue
    batch.add(meter_, {vhost_, {flow_role::queue, queue->name}, {flow_role::consumer, name_}}, count);
  }
  published_.clear();
  delivered_.clear();
  batch.commit();
}

}  // namespace posthorn
