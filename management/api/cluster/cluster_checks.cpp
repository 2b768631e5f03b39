// The health checks that concern a cluster: 200, or 503 with the reason.
//
//   node-is-quorum-critical                  this node's stop would end the majority of the cluster or of a group
//   reached-target-cluster-size              a member does not run
//   quorum-queues-without-elected-leaders/…  a quorum queue has no leader: all-vhosts or vhost/V, then pattern/P or nothing
#include "access/pattern.hpp"
#include "management/api/cluster/groups.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/core/visible_actors.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

json::array queues_that(const call& asked, const std::function<bool(const queue_summary&)>& fits) {
  json::array out;
  const auto all = asked.node.broker.list_queues(
      std::nullopt, {.is_seen = [&](std::string_view vhost) { return asked.may_see(vhost); },
                     .is_actor_seen = visible_actors{asked}.filter()});
  if (!all) return out;
  for (const auto& queue : all->queues) {
    if (!fits(queue)) continue;
    out.push_back(
        json::object{{"name", text_of(queue.name)},
                     {"readable_name", text_of("queue '" + queue.name + "' in vhost '" + queue.vhost + "'")},
                     {"virtual_host", text_of(queue.vhost)},
                     {"type", text_of(queue.type)}});
  }
  return out;
}

response failed_for_queues(const char* reason, json::array queues) {
  return json_response(json::object{{"status", "failed"}, {"reason", reason}, {"queues", std::move(queues)}},
                       503);
}

bool do_all_members_run(const call& asked) {
  const auto others = other_members(asked);
  return std::all_of(others.begin(), others.end(), [](const auto& one) { return one.is_running; });
}

}  // namespace

response check_quorum(const call& asked) {
  if (auto own = check_service(asked); own.status != 200) return own;
  if (other_members(asked).empty())
    return json_response(json::object{{"status", "ok"}, {"reason", "single node cluster"}});
  const auto name = asked.node.broker.node_name();
  auto cluster = asked.node.cluster->summary();
  take_leaders_word(cluster);
  const auto stops = [&](const group_summary& group) {
    return group.stops_without(asked.node.cluster->self());
  };
  auto queues = queues_that(asked, [&](const queue_summary& queue) {
    if (const auto* const group = cluster.find(group_id{queue.group})) return stops(*group);
    return queue.node == name && (queue.type == "quorum" || queue.type == "stream");
  });
  if (const auto* const self = cluster.find(name);
      self != nullptr && self->votes && cluster.spare_voters() < 1)
    return failed_for_queues("the cluster has no majority without this node", std::move(queues));
  const auto stops_actors = [&](const group_summary& group) {
    return stops(group) && !asked.access->kinds_of(group.id).empty();
  };
  if (queues.empty() && std::none_of(cluster.groups.begin(), cluster.groups.end(), stops_actors)) {
    bool stops_exchange = false, stops_coordinator = false;
    for (const auto& where : topologies_of(asked)) {
      where->for_each_queue([&](const queue_ptr& queue) {
        const auto* const group = queue->is_hidden() ? cluster.find(queue->group) : nullptr;
        stops_coordinator = stops_coordinator || (group != nullptr && stops(*group));
      });
      where->for_each_exchange([&](const exchange_state& exchange) {
        const auto* const group = cluster.find(exchange.definition.group);
        // An exchange with one replica is away during a restart, like a classic queue.
        stops_exchange = stops_exchange || (group != nullptr && group->replicas.size() > 1 && stops(*group));
      });
    }
    if (stops_coordinator) return failed_for_queues("consumer groups have no majority without this node", {});
    if (!stops_exchange) return check_service(asked);
    return failed_for_queues("replicated exchanges have no majority without this node", {});
  }
  return failed_for_queues("replicated queues or actors have no majority without this node",
                           std::move(queues));
}

// Anybody may ask, so the answer names no node.
response check_cluster_size(const call& asked) {
  if (do_all_members_run(asked)) return check_service(asked);
  return json_response(
      json::object{{"status", "failed"}, {"reason", "not all members of the cluster are running"}}, 503);
}

response check_leaders(const call& asked) {
  if (if_member(asked.node.cluster) == nullptr) return check_service(asked);
  constexpr std::size_t scope = 4;  // segments stand before "all-vhosts" or "vhost"
  const auto path = path_segments(asked.request.path).value_or(std::vector<std::string>{});
  const bool has_vhost = path.size() > scope + 1 && path[scope] == "vhost";
  const auto wanted = pattern::compile(path.size() == scope + (has_vhost ? 4 : 3) ? path.back() : ".*");
  if (!wanted) return error_response(wanted.error());
  auto queues = queues_that(asked, [&](const queue_summary& queue) {
    return queue.type == "quorum" && queue.state == "down" &&
           (!has_vhost || queue.vhost == path[scope + 1]) && wanted->matches(queue.name);
  });
  if (queues.empty()) return check_service(asked);
  return failed_for_queues("some quorum queues have no leader", std::move(queues));
}

}  // namespace posthorn::http
