// JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
#include "gateway/kafka/group_access.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/settings.hpp"
#include "mailbox/kafka/group_limits.hpp"

namespace posthorn::kafka {

void handle(call& c, join_group_request& request) {
  group_join join{.member = {request.member_id, std::move(request.group_instance_id)},
                  .client_id = c.client_id(),
                  .client_host = c.client_host(),
                  .session_timeout = request.session_timeout_ms,
                  .rebalance_timeout = request.rebalance_timeout_ms,
                  .protocol_type = std::move(request.protocol_type),
                  .gets_id_first = c.version() >= 4,
                  .can_skip_assignment = c.version() >= 9,
                  .session_timeout_min = c.config().min_session_timeout.count(),
                  .session_timeout_max = c.config().max_session_timeout.count()};
  for (auto& one : request.protocols)
    join.protocols.push_back({std::move(one.name), std::move(one.metadata)});
  ask_group(c, request.group_id, std::move(join), [&c, &request](group_answer answer) {
    join_group_response response{.error = answer.error,
                                 .generation_id = answer.group.generation,
                                 .leader = std::move(answer.leader),
                                 .skip_assignment = answer.skips_assignment,
                                 .member_id = answer.member.empty() ? request.member_id : answer.member};
    if (answer.error == error_code::none || c.version() < 7) {
      response.protocol_type = std::move(answer.group.protocol_type);
      response.protocol_name = std::move(answer.group.protocol);
    }
    for (auto& one : answer.group.members)
      response.members.push_back(
          {std::move(one.identity.id), std::move(one.identity.instance), std::move(one.metadata)});
    c.respond(std::move(response));
  });
}

void handle(call& c, sync_group_request& request) {
  group_sync asked{.member = {std::move(request.member_id), std::move(request.group_instance_id)},
                   .generation = request.generation_id,
                   .protocol_type = std::move(request.protocol_type),
                   .protocol = std::move(request.protocol_name)};
  for (auto& one : request.assignments)
    asked.assignments.push_back({std::move(one.member_id), std::move(one.assignment)});
  ask_group(c, request.group_id, std::move(asked), [&c](group_answer answer) {
    if (answer.error != error_code::none) return c.respond(sync_group_response{.error = answer.error});
    c.respond(sync_group_response{.protocol_type = std::move(answer.group.protocol_type),
                                  .protocol_name = std::move(answer.group.protocol),
                                  .assignment = std::move(answer.assignment)});
  });
}

void handle(call& c, heartbeat_request& request) {
  ask_group(c, request.group_id,
            group_heartbeat{{std::move(request.member_id), std::move(request.group_instance_id)},
                            request.generation_id},
            [&c](const group_answer& answer) { c.respond(heartbeat_response{.error = answer.error}); });
}

// Before version 3, the request names one member, whose error is that of the response.
void handle(call& c, leave_group_request& request) {
  if (c.version() < 3) request.members.push_back({std::move(request.member_id)});
  if (request.members.size() > group_limits::member_count_max)
    return c.respond(leave_group_response{.error = error_code::invalid_request});
  group_leave leave;
  for (const auto& one : request.members) leave.members.push_back({one.member_id, one.group_instance_id});
  ask_group(c, request.group_id, std::move(leave), [&c, &request](const group_answer& answer) {
    leave_group_response response{.error = answer.error};
    for (std::size_t i = 0; i < answer.member_errors.size(); ++i) {
      auto& one = request.members[i];
      response.members.push_back(
          {std::move(one.member_id), std::move(one.group_instance_id), answer.member_errors[i]});
      if (c.version() < 3) response.error = answer.member_errors[i];
    }
    c.respond(std::move(response));
  });
}

}  // namespace posthorn::kafka
