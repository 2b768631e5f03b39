// How an operator takes work from a node, and spreads it again.
//
//   POST   /api/cluster/nodes/NAME/drain?close=true   drains the node; `close` also sends its clients away
//   GET    /api/cluster/nodes/NAME/drain              says how far that is
//   DELETE /api/cluster/nodes/NAME/drain              resumes it
//   POST   /api/cluster/rebalance?reset=true          spreads leads and replicas; `reset` also those chosen by hand
//   POST   /api/rebalance/queues                      the same, as RabbitMQ calls it
//   GET    /api/health/checks/is-in-service, …/ready-to-serve-clients   200, or 503 with the reason
#include "access/group_record.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"

#include <string>
#include <string_view>
#include <utility>

namespace posthorn::http {
namespace {

response out_of_service(std::string_view reason) {
  return json_response(boost::json::object{{"status", "failed"}, {"reason", text_of(reason)}}, 503);
}

std::optional<response> refusal_to_drain(const call& asked) {
  if (asked["node"] != asked.node.broker.node_name())
    return error_response(404, no_such_node(asked, asked["node"]));
  if (asked.node.cluster == nullptr) return error_response(409, "this node cannot be drained");
  return std::nullopt;
}

void send_clients_away(client_view& clients) {
  const std::string reason = "this node is being drained: connect to another";
  clients.turn_away(reason);
  clients.list_own_clients([&clients, reason](const std::vector<client_report>& all) {
    for (const auto& one : all) clients.close_client(one.id, reason);
  });
}

}  // namespace

response show_drain(const call& asked) {
  if (auto no = refusal_to_drain(asked)) return std::move(*no);
  const auto now = asked.node.cluster->own_service();
  return json_response(boost::json::object{{"node", text_of(asked["node"])},
                                           {"being_drained", now.is_drained},
                                           {"leads", now.lead_count},
                                           {"leads_without_heir", now.heirless_count}});
}

response drain_node(const call& asked) {
  if (auto no = refusal_to_drain(asked)) return std::move(*no);
  asked.node.cluster->drain(true);
  if (asked.node.clients != nullptr && has_flag(asked, "close")) send_clients_away(*asked.node.clients);
  return show_drain(asked);
}

response resume_node(const call& asked) {
  if (auto no = refusal_to_drain(asked)) return std::move(*no);
  if (asked.node.clients != nullptr) asked.node.clients->turn_away({});
  asked.node.cluster->drain(false);
  return done();
}

// On a node alone, every queue is where it can be.
void rebalance_queues(const call& asked, const responder& answer) {
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return answer(done());
  if (cluster->summary().spare_voters() < 0)
    return answer(
        error_response(503, "this node can reach no majority: start more of the voting nodes first"));
  replica_choices freed;
  for (const auto& group : asked.access->groups()) {
    if (!group->chosen.empty() && has_flag(asked, "reset")) freed[group->id] = {};
  }
  cluster->choose_replicas(std::move(freed), [cluster, answer](const result<void>& outcome) {
    if (!outcome) return answer(refusal_by_cluster(outcome.error()));
    cluster->spread(
        [answer](const result<void>& how) { answer(how ? done() : refusal_by_cluster(how.error())); });
  });
}

// Anybody may ask these two, so the answers name no node.
response check_in_service(const call& asked) {
  if (auto own = check_service(asked); own.status != 200 || asked.node.cluster == nullptr) return own;
  const auto now = asked.node.cluster->own_service();
  if (!now.fenced_because.empty()) return out_of_service(now.fenced_because);
  if (now.is_drained) return out_of_service("the node is being drained");
  if (!now.has_majority) return out_of_service("the node can reach no majority of its cluster");
  return check_service(asked);
}

response check_ready(const call& asked) {
  if (auto as_standby = check_serves_clients(asked); as_standby.status != 200) return as_standby;
  auto own = check_in_service(asked);
  if (own.status != 200 || asked.node.cluster == nullptr) return own;
  const auto now = asked.node.cluster->own_service();
  if (now.is_catching_up) return out_of_service("the node's replicas are still catching up after its start");
  if (now.is_busy) return out_of_service("the node has far more connections than another");
  return own;
}

}  // namespace posthorn::http
