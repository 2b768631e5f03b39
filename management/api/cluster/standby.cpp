//   POST /api/cluster/promote?force=true   the node starts anew as the founder of a cluster, with all that it has
#include "management/api/cluster/standby.hpp"

#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/views/membership_view.hpp"

#include <map>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// A standby that lags by more is a problem.
constexpr std::chrono::seconds standby_lag_max{60};

void add_lag_fields(const lag_summary& lag, json::object& to) {
  to["lag_entries"] = lag.entries ? json::value(*lag.entries) : json::value(nullptr);
  to["lag_seconds"] =
      lag.age ? json::value(std::chrono::duration<double>{*lag.age}.count()) : json::value(nullptr);
  to["complete_until"] = lag.age ? json::value(lag.complete_until) : json::value(nullptr);
}

// Counts the durable queues by their groups. Those of group 0 have one replica, and it is on another node.
std::map<group_id, std::uint64_t> queues_at_stake(const call& asked, node_number self) {
  std::map<group_id, std::uint64_t> counts;
  for (const auto& where : topologies_of(asked)) {
    where->for_each_queue([&](const queue_ptr& queue) {
      const bool is_own = queue->group == group_id{} && home_of(queue->id) == self;
      if (!queue->of_actor && queue->durable && !queue->owner && !is_own) ++counts[queue->group];
    });
  }
  return counts;
}

}  // namespace

void add_standby_fields(const member_summary& one, json::object& to) {
  to["standby"] = one.is_standby;
  if (!one.is_standby) return;
  // No survey waits for a standby.
  to["answers"] = one.is_running;
  to["promoted"] = one.lag.is_promoted;
  add_lag_fields(one.lag, to);
}

std::vector<problem_summary> problems_of_standbys(const cluster_summary& cluster) {
  std::vector<problem_summary> out;
  for (const auto& one : cluster.standbys) {
    const auto add = [&](const char* code, std::string reason, const char* remedy) {
      out.push_back({code, one.name, std::move(reason), remedy, one.down_since});
    };
    if (one.lag.is_promoted) {
      add("standby_promoted",
          "this standby was promoted to a cluster of its own, so the main site rejects clients",
          "send clients there and reset the main site's nodes; or, if that was a trial, `posthorn cluster "
          "forget` the standby");
    } else if (!one.is_running) {
      add("standby_behind", "this standby is stopped or unreachable, and is not replicating",
          "start it again, or fix the network");
    } else if (one.lag.entries && !one.lag.age) {
      add("standby_behind", "this standby has no complete copy yet",
          "wait: `posthorn cluster status` shows its lag");
    } else if (one.lag.age > standby_lag_max) {
      add("standby_behind", "this standby lags by more than a minute",
          "check for a full disk, a slow network, or a Raft group without a leader");
    }
  }
  return out;
}

void promote_node(const call& asked, const responder& answer) {
  const auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr)
    return answer(
        error_response(409, "this is a standalone node, not a standby: there is nothing to promote"));
  if (asked.node.membership == nullptr)
    return answer(error_response(409,
                                 "this node is embedded in a program: stop the program, and promote its data "
                                 "directory under posthornd"));
  asked.node.membership->promote(has_flag(asked, "force"), [answer, former = cluster->summary().id,
                                                            queues = queues_at_stake(asked, cluster->self())](
                                                               const result<promotion_summary>& told) {
    if (!told)
      return answer(error_response(told.error().code == errc::refused ? 409 : 503, told.error().text));
    const auto count_in = [&queues](group_id group) {
      return queues.contains(group) ? queues.at(group) : std::uint64_t{0};
    };
    std::uint64_t without_copy = 0;
    for (const auto group : told->empty_groups) without_copy += count_in(group);
    json::object out;
    out["former_cluster"] = text_of(former);
    add_lag_fields(told->lag, out);
    out["caught_up"] = told->has_caught_up;
    out["unreplicated_queues"] = count_in({});
    out["queues_without_copy"] = without_copy;
    answer(json_response(out, 202));
  });
}

response check_serves_clients(const call& asked) {
  const auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr || !cluster->summary().find(cluster->self())->is_standby)
    return check_service(asked);
  return json_response(json::object{{"status", "failed"}, {"reason", "this node is a standby"}}, 503);
}

}  // namespace posthorn::http
