// DescribeGroups, ListGroups and DeleteGroups.
#include "base/letter_case.hpp"
#include "gateway/kafka/group_access.hpp"
#include "gateway/kafka/handlers.hpp"
#include "mailbox/routing/topic_definition.hpp"

#include <set>

namespace posthorn::kafka {

namespace {

// One permission covers Kafka's operations Read, Delete and Describe, which have these bits.
constexpr std::int32_t all_group_operations = (1 << 3) | (1 << 6) | (1 << 8);

// Kafka describes an unknown group as dead, without an error.
describe_groups_response_group group_in_description(const std::string& id, group_answer answer) {
  if (answer.error == error_code::group_id_not_found) return {.group_id = id, .state = "Dead"};
  if (answer.error != error_code::none) return {.error = answer.error, .group_id = id};
  auto& group = answer.group;
  describe_groups_response_group out{.group_id = id,
                                     .state = std::string{group_state_name(group.state)},
                                     .protocol_type = std::move(group.protocol_type)};
  if (group.state == group_state::stable) out.protocol_name = std::move(group.protocol);
  for (auto& one : group.members) {
    out.members.push_back({std::move(one.identity.id), std::move(one.identity.instance),
                           std::move(one.client_id), "/" + one.client_host, std::move(one.metadata),
                           std::move(one.assignment)});
  }
  return out;
}

std::string state_in_lower_case(std::string state) {
  for (auto& letter : state) letter = http::lower(letter);
  return state;
}

struct group_listing {
  std::set<std::string> states;  // In lower case. If it is empty, all states are listed.
  list_groups_response response;
  int awaited_count = 0;
};

// The client asks every node, so a coordinator that runs elsewhere is no error.
void add_to_group_listing(call& c, group_listing& listing, group_answer answer) {
  if (answer.error != error_code::none && answer.error != error_code::not_coordinator)
    listing.response.error = answer.error;
  for (auto& one : answer.groups) {
    std::string state{group_state_name(one.state)};
    if ((listing.states.empty() || listing.states.contains(state_in_lower_case(state))) &&
        c.may_use_group(one.id))
      listing.response.groups.push_back({std::move(one.id), std::move(one.protocol_type), std::move(state)});
  }
  if (--listing.awaited_count == 0) c.respond(std::move(listing.response));
}

}  // namespace

void handle(call& c, describe_groups_request& request) {
  auto& response = c.keep<describe_groups_response>();
  const auto add = [&request, &response](std::size_t index, group_answer answer) {
    auto& added =
        response.groups.emplace_back(group_in_description(request.groups[index], std::move(answer)));
    if (request.include_authorized_operations && added.error == error_code::none)
      added.authorized_operations = all_group_operations;
  };
  ask_groups(c, {request.groups, [](std::size_t) { return group_describe{}; }, add,
                 [&c, &response] { c.respond(std::move(response)); }});
}

void handle(call& c, delete_groups_request& request) {
  auto& response = c.keep<delete_groups_response>();
  const auto add = [&request, &response](std::size_t index, const group_answer& answer) {
    response.groups.push_back({request.groups[index], answer.error});
  };
  ask_groups(c, {request.groups, [](std::size_t) { return group_delete{}; }, add,
                 [&c, &response] { c.respond(std::move(response)); }});
}

void handle(call& c, list_groups_request& request) {
  auto& listing = c.keep<group_listing>();
  for (const auto& state : request.states) listing.states.insert(state_in_lower_case(state));
  const auto add = c.later<group_answer>(
      [&c, &listing](group_answer answer) { add_to_group_listing(c, listing, std::move(answer)); });
  for (std::int32_t index = 0; index < coordinator_count; ++index) {
    const auto coordinator = coordinator_at(c.snapshot(), index);
    if (!coordinator) continue;
    ++listing.awaited_count;
    call_coordinator(*coordinator, {}, group_list{}, add);
  }
  if (listing.awaited_count == 0)
    c.respond(list_groups_response{.error = c.is_current() ? error_code::none
                                                           : error_code::coordinator_not_available});
}

}  // namespace posthorn::kafka
