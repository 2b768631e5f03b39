#include "cluster/schema/topology_difference.hpp"
#include "mailbox/routing/topics.hpp"

#include <algorithm>
#include <tuple>

namespace posthorn::cluster {

namespace {

constexpr auto has_lower_id = [](const auto& a, const auto& b) { return a->id < b->id; };

// Most exchanges have no id.
auto traits_of(const exchange_definition& e) {
  return std::tie(e.id, e.type, e.durable, e.auto_delete, e.internal, e.arguments);
}

}  // namespace

std::vector<exchange_definition> declared_exchanges(const topology& where) {
  std::vector<exchange_definition> out;
  where.for_each_exchange([&](const exchange_state& exchange) {
    const auto& name = exchange.definition.name;
    if (exchange.topic || (!name.empty() && !name.starts_with("amq."))) out.push_back(exchange.definition);
  });
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  return out;
}

std::vector<queue_ptr> declared_queues(const topology& where) {
  std::vector<queue_ptr> out;
  where.for_each_queue([&](const queue_ptr& queue) {
    if (!queue->of_actor) out.push_back(queue);
  });
  std::sort(out.begin(), out.end(), has_lower_id);
  return out;
}

std::vector<binding_ptr> declared_bindings(const topology& where) {
  std::vector<binding_ptr> out;
  where.for_each_exchange([&](const exchange_state& exchange) {
    exchange.bindings.for_each(
        [&](const std::string&, const binding_ptr& binding) { out.push_back(binding); });
  });
  std::sort(out.begin(), out.end(), has_lower_id);
  return out;
}

topology::changes difference(topology from, const topology& to) {
  topology::changes out;
  for (const auto& binding : declared_bindings(from)) {
    const auto* kept = to.find_binding(*binding);
    if (kept == nullptr || (*kept)->id != binding->id) from.follow(binding_removed{binding}, out);
  }
  for (const auto& queue : declared_queues(from)) {
    const auto* kept = to.find_queue(queue->name);
    if (kept == nullptr || (*kept)->id != queue->id) from.follow(queue_removed{queue}, out);
  }
  for (const auto& exchange : declared_exchanges(from)) {
    const auto* kept = to.find_exchange(exchange.name);
    if (kept == nullptr ||
        (traits_of(kept->definition) != traits_of(exchange) && !kafka::is_same_topic(*kept, exchange)))
      from.follow(exchange_removed{exchange}, out);
  }
  for (const auto& exchange : declared_exchanges(to)) from.follow(exchange_added{exchange}, out);
  for (const auto& queue : declared_queues(to)) from.follow(queue_added{queue}, out);
  for (const auto& binding : declared_bindings(to)) from.follow(binding_added{binding}, out);
  return out;
}

}  // namespace posthorn::cluster
