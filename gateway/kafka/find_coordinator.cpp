// Handles FindCoordinator. The first request in a virtual host creates its coordinators.
#include "broker/kafka/group_calls.hpp"
#include "gateway/kafka/brokers.hpp"
#include "gateway/kafka/handlers.hpp"
#include "gateway/kafka/transaction_access.hpp"
#include "mailbox/routing/topics.hpp"

namespace posthorn::kafka {

namespace {

constexpr std::chrono::seconds coordinator_creation_timeout{5};

std::optional<failure> check_coordinator_key(call& c, std::int8_t type, const std::string& key) {
  constexpr std::int8_t group = 0, transaction = 1;
  if (type == transaction) return check_transaction_lookup(c, key);
  if (type != group) return failure{error_code::invalid_request, "the key type is unknown"};
  if (c.may_use_group(key)) return std::nullopt;
  return failure{error_code::group_authorization_failed, "a group needs the read permission on group:NAME"};
}

void respond_with_coordinators(call& c, const find_coordinator_request& request,
                               const refusal* not_created = nullptr) {
  const broker_view brokers{c};
  const auto listed = brokers.list();
  const auto locate = [&](const std::string& key) -> find_coordinator_response_coordinator {
    if (const auto no = check_coordinator_key(c, request.key_type, key))
      return {.key = key, .error = no->code, .error_message = no->text};
    const auto coordinator = coordinator_at(c.snapshot(), coordinator_index(key));
    const auto leader = coordinator ? brokers.leader_of(*coordinator) : std::nullopt;
    for (const auto& one : listed) {
      if (leader && one.node_id == brokers.broker_for(*leader)) return {key, one.node_id, one.host, one.port};
    }
    return {.key = key,
            .error = error_code::coordinator_not_available,
            .error_message = not_created != nullptr ? not_created->text : "the coordinator has no leader"};
  };
  find_coordinator_response response;
  bool is_incomplete = false;
  for (const auto& key : request.keys)
    is_incomplete |=
        response.coordinators.emplace_back(locate(key)).error == error_code::coordinator_not_available;
  if (c.version() < 4) {
    const auto only = std::move(response.coordinators.front());
    response = {0, only.error, only.error_message, only.node_id, only.host, only.port};
  }
  c.respond(std::move(response));
  if (is_incomplete) close_if_cut_off(c);
}

}  // namespace

void handle(call& c, find_coordinator_request& request) {
  if (c.version() < 4) request.keys = {request.key};
  const auto is_allowed = [&](const std::string& key) {
    return !check_coordinator_key(c, request.key_type, key);
  };
  if (coordinator_at(c.snapshot(), 0) || !c.is_current() ||
      std::none_of(request.keys.begin(), request.keys.end(), is_allowed))
    return respond_with_coordinators(c, request);
  c.change_topology(create_groups_topic(),
                    [&c, &request](const refusal* no) { respond_with_coordinators(c, request, no); });
  c.after(coordinator_creation_timeout, [&c, &request] { respond_with_coordinators(c, request); });
}

}  // namespace posthorn::kafka
