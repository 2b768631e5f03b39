#include "broker/node_context.hpp"

#include "actors/simulation.hpp"
#include "broker/interfaces/metadata_log.hpp"

#include <cstdlib>

namespace posthorn {

bool node_context::members_support_transactions() const noexcept {
  constexpr std::uint16_t transactions_protocol = 18;
  return schema == nullptr || schema->protocol() >= transactions_protocol;
}

bool node_context::members_support_packed_runs() const noexcept {
  constexpr std::uint16_t packed_runs_protocol = 17;
  return schema == nullptr || schema->protocol() >= packed_runs_protocol;
}

bool node_context::members_support_capnp_kinds() const noexcept {
  constexpr std::uint16_t capnp_kinds_protocol = 16;
  return schema == nullptr || schema->protocol() >= capnp_kinds_protocol;
}

bool node_context::members_support_controls() const noexcept {
  constexpr std::uint16_t controls_protocol = 15;
  return schema == nullptr || schema->protocol() >= controls_protocol;
}

bool node_context::members_support_workers() const noexcept {
  constexpr std::uint16_t workers_protocol = 14;
  return schema == nullptr || schema->protocol() >= workers_protocol;
}

bool node_context::members_support_identities() const noexcept {
  constexpr std::uint16_t identities_protocol = 13;
  return schema == nullptr || schema->protocol() >= identities_protocol;
}

bool node_context::members_support_sagas() const noexcept {
  constexpr std::uint16_t sagas_protocol = 12;
  return schema == nullptr || schema->protocol() >= sagas_protocol;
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
