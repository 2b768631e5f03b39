#include "broker/node_context.hpp"

#include "actors/simulation.hpp"
#include "broker/interfaces/metadata_log.hpp"

#include <cstdlib>

namespace posthorn {

bool node_context::members_support_0_5() const noexcept {
  constexpr std::uint16_t protocol_of_0_5 = 19;
  return schema == nullptr || schema->protocol() >= protocol_of_0_5;
}

bool node_context::members_support_0_4() const noexcept {
  constexpr std::uint16_t protocol_of_0_4 = 18;
  return schema == nullptr || schema->protocol() >= protocol_of_0_4;
}

bool node_context::members_support_amqp10() const noexcept {
  constexpr std::uint16_t amqp10_protocol = 10;
  return schema == nullptr || schema->protocol() >= amqp10_protocol;
}

bool node_context::members_support_topics() const noexcept {
  constexpr std::uint16_t topics_protocol = 9;
  return schema == nullptr || schema->protocol() >= topics_protocol;
}

bool node_context::members_support_links() const noexcept {
  constexpr std::uint16_t links_protocol = 8;
  return schema == nullptr || schema->protocol() >= links_protocol;
}

bool node_context::members_support_gateways() const noexcept {
  constexpr std::uint16_t gateways_protocol = 7;
  return schema == nullptr || schema->protocol() >= gateways_protocol;
}

refusal node_context::needs_upgrade(std::string_view feature) {
  return {refusal::kind::precondition_failed,
          std::string{feature} + " is not available until all members of the cluster are upgraded"};
}

void node_context::at_fault_point(std::string_view point) {
  if (simulated != nullptr) return simulated->reached(point);
  if (point == faults.crash_at && times_reached.fetch_add(1) + 1 == faults.crash_on) std::_Exit(86);
}

}  // namespace posthorn
