#include "broker/queues/topology/alternate_exchanges.hpp"

#include "access/event_exchanges.hpp"
#include "mailbox/message/field_table.hpp"

#include <span>
#include <utility>
#include <vector>

namespace posthorn {

std::string alternate_of(std::string_view vhost, const exchange_definition& exchange,
                         const vhost_policies& rules) {
  field_table arguments;
  if (!exchange.arguments.empty()) {
    if (auto decoded = decode_table(std::as_bytes(std::span{exchange.arguments}))) {
      arguments = std::move(*decoded);
    }
  }
  // A policy would let a policymaker read the node's events without the tag monitoring.
  if (is_event_exchange(vhost, exchange.name))
    return effective_alternate_exchange(arguments, {}).value_or("");
  const auto applied = apply(rules, policy_subject::exchange, exchange.name);
  return effective_alternate_exchange(arguments, applied.definition).value_or("");
}

void set_alternates(topology& to, const vhost_policies& rules) {
  std::vector<std::pair<std::string, std::string>> changed;
  to.for_each_exchange([&](const exchange_state& exchange) {
    if (exchange.definition.name.empty()) return;
    auto alternate = alternate_of(to.vhost(), exchange.definition, rules);
    if (alternate != exchange.alternate) changed.emplace_back(exchange.definition.name, std::move(alternate));
  });
  for (auto& [name, alternate] : changed) to.set_alternate(name, std::move(alternate));
}

}  // namespace posthorn
