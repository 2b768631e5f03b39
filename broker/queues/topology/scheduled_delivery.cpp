#include "broker/queues/topology/scheduled_delivery.hpp"

#include <string>

namespace posthorn {

bool is_scheduler(const exchange_definition& exchange) noexcept {
  return exchange.name == scheduler_exchange && exchange.type == exchange_type::delayed && exchange.durable &&
         exchange.internal && !exchange.auto_delete;
}

declare_exchange scheduler_declaration() {
  std::string arguments;
  encode_table({{"x-delayed-type", field_value::of_string("direct")}}, arguments);
  return {.name = std::string{scheduler_exchange},
          .type = std::string{delayed_exchange_type},
          .durable = true,
          .internal = true,
          .arguments = arguments.substr(sizeof(std::uint32_t))};
}

queue_ptr find_scheduler(const vhost_port& vhost) {
  const auto where = vhost.snapshot();
  const auto* const exchange = where->find_exchange(scheduler_exchange);
  return exchange != nullptr && is_scheduler(exchange->definition) ? exchange->own_mailbox : nullptr;
}

std::optional<refusal> route_scheduled(const vhost_port& vhost, std::vector<queue_ptr>& out) {
  const auto where = vhost.snapshot();
  if (const auto* found = where->find_exchange(scheduler_exchange);
      found != nullptr && !is_scheduler(found->definition)) {
    return refusal{refusal::kind::precondition_failed,
                   "scheduled delivery needs the name of exchange " + quoted_name(scheduler_exchange) +
                       " in vhost " + quoted_name(vhost.name()) + ": delete that exchange"};
  }
  out.push_back(vhost.scheduler);
  return std::nullopt;
}

}  // namespace posthorn
