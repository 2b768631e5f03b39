#include "broker/kafka/group_calls.hpp"

#include "broker/kafka/coordinator_call.hpp"
#include "mailbox/routing/topics.hpp"

namespace posthorn::kafka {

std::int32_t coordinator_index(std::string_view group) noexcept {
  return partition_for_key(group, coordinator_count);
}

queue_ptr coordinator_at(const topology& vhost, std::int32_t index) { return find_coordinator(vhost, index); }

void call_coordinator(const queue_definition& coordinator, std::string group, group_request request,
                      std::function<void(group_answer)> then) {
  if (const auto port = leading_port(coordinator))
    return port->post(call_mailbox{
        std::make_shared<coordinator_call>(std::move(group), std::move(request), std::move(then))});
  then({absent_coordinator_error(coordinator)});
}

error_code absent_coordinator_error(const queue_definition& coordinator) {
  const auto leader = coordinator.port ? port_of(coordinator).home() : std::nullopt;
  if (!leader) return error_code::coordinator_not_available;
  const bool is_here = *leader == port_of(coordinator).origin->node.number;
  return is_here ? error_code::coordinator_loading : error_code::not_coordinator;
}

}  // namespace posthorn::kafka
