//   GET    /api/cluster                        the members, their leader, their links and the groups
//   DELETE /api/cluster/nodes/NAME?force=true  forgets a node that is gone for good
#include "management/api/cluster/members.hpp"

#include "access/group_record.hpp"
#include "base/readable_text.hpp"
#include "management/api/cluster/group_queues.hpp"
#include "management/api/cluster/groups.hpp"
#include "management/api/cluster/recovery.hpp"
#include "management/api/cluster/standby.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// The number of queues that the summary of a group names.
constexpr std::size_t queues_named_max = 3;

template <class Visit>
void each_declared_queue(const call& asked, const Visit& visit) {
  for (const auto& where : topologies_of(asked)) {
    where->for_each_queue([&](const queue_ptr& queue) {
      if (!queue->of_actor) visit(where->vhost(), *queue);
    });
  }
}

json::object member_link_as_json(const link_summary& link) {
  json::object out;
  out["peer"] = text_of(link.peer);
  out["connected"] = link.is_connected;
  out["round_trip_us"] = link.round_trip.count();
  out["bytes_sent"] = link.bytes_sent;
  out["bytes_received"] = link.bytes_received;
  out["bytes_unacknowledged"] = link.bytes_unacknowledged;
  out["reconnects"] = link.reconnects;
  return out;
}

json::object member_as_json(const member_summary& one, std::uint64_t queues) {
  json::object out;
  out["name"] = text_of(one.name);
  out["number"] = one.number.value;
  out["address"] = text_of(one.address);
  out["incarnation"] = one.incarnation;
  out["votes"] = one.votes;
  out["keeps_queues"] = one.keeps_queues;
  out["running"] = one.is_running;
  out["being_drained"] = one.is_drained;
  out["zone"] = one.zone.empty() ? json::value(nullptr) : json::value(text_of(one.zone));
  out["answers"] = one.report != nullptr;
  out["down_since"] = one.down_since == 0 ? json::value(nullptr) : json::value(one.down_since);
  out["alarms"] = list_of(one.alarms);
  out["queues"] = queues;
  for (const char* unknown : {"version", "uptime", "schema_index", "connections", "outbox"})
    out[unknown] = nullptr;
  add_standby_fields(one, out);
  auto& links = out["links"].emplace_array();
  if (!one.report) return out;
  for (const auto& link : one.report->links) links.push_back(member_link_as_json(link));
  out["version"] = text_of(one.report->totals.product_version);
  out["uptime"] = one.report->totals.uptime_ms;
  out["schema_index"] = one.report->schema_index;
  out["connections"] = one.report->totals.connections;
  out["outbox"] = one.report->outbox;
  return out;
}

cluster_summary with_other_standbys(cluster_summary cluster) {
  for (const auto& one : cluster.standbys) {
    if (!one.is_self) cluster.members.push_back(one);
  }
  return cluster;
}

cluster_summary summary_of_node_alone(const call& asked) {
  auto report = std::make_shared<const member_report>(member_report{asked.node.broker.overview(nullptr)});
  cluster_summary out;
  out.members.push_back(
      {.name = report->totals.name, .votes = true, .is_self = true, .is_running = true, .report = report});
  out.members.back().is_drained =
      asked.node.cluster != nullptr && asked.node.cluster->own_service().is_drained;
  return out;
}

std::string queues_in_words(std::vector<scoped_name> all) {
  constexpr std::size_t named_max = 10;
  std::sort(all.begin(), all.end());
  std::string names;
  for (std::size_t i = 0; i < std::min(named_max, all.size()); ++i) {
    names += (i == 0 ? "" : ", ") + in_quotes(all[i].second);
    if (all[i].first != "/") names += " in " + in_quotes(all[i].first);
  }
  if (all.size() > named_max) names += " and " + std::to_string(all.size() - named_max) + " more";
  return names;
}

// Says which queues and messages would go with the node; nothing: none would.
std::optional<response> refusal_to_lose_queues(const call& asked, const cluster_summary& cluster,
                                               const member_summary& who) {
  std::vector<scoped_name> lost;
  bool has_survivor = false;
  each_declared_queue(asked, [&](const std::string& vhost, const queue_definition& queue) {
    if (!cluster.is_lost_without(who.number, queue.id, queue.group)) return;
    lost.emplace_back(vhost, queue.name);
    if (const auto* const group = cluster.find(queue.group)) {
      for (const auto& one : group->replicas) has_survivor = has_survivor || one.is_running;
    }
  });
  std::vector<scoped_name> delaying;
  for (const auto& where : topologies_of(asked)) {
    where->for_each_exchange([&](const exchange_state& exchange) {
      const auto& its = exchange.definition;
      if (exchange.delays && cluster.is_lost_without(who.number, its.id, its.group))
        delaying.emplace_back(where->vhost(), its.name);
    });
  }
  std::string why;
  if (!lost.empty()) {
    why = std::to_string(lost.size()) + (lost.size() == 1 ? " queue lives" : " queues live") + " on " +
          in_quotes(who.name) + " and would be lost with all messages: " + queues_in_words(lost) + ". ";
  }
  if (!delaying.empty()) {
    why += std::string{"The delayed messages of "} +
           (delaying.size() == 1 ? "this exchange" : "these exchanges") + " would be lost with " +
           in_quotes(who.name) + ": " + queues_in_words(delaying) + ". ";
  }
  if (has_survivor) why += "`posthorn cluster recover` can recover those that have another replica. ";
  if (const auto awaited = recoveries_awaiting(asked, who.number); !awaited.empty()) {
    why += in_quotes(who.name) +
           " may have confirmed messages that these recovered queues lack, and they would be dropped: " +
           queues_in_words(awaited) + ". ";
  }
  if (why.empty()) return std::nullopt;
  return error_response(409, why + "Start the node again, or forget it with --force (?force=true)");
}

void add_clock_skew(const member_summary& one, std::vector<problem_summary>& out) {
  constexpr std::chrono::seconds skew_max{2};
  if (!one.clock_skew || std::chrono::abs(*one.clock_skew) <= skew_max) return;
  const auto seconds = std::chrono::round<std::chrono::seconds>(std::chrono::abs(*one.clock_skew));
  out.push_back({"clock_skew", one.name,
                 "its wall clock is " + std::to_string(seconds.count()) +
                     (one.clock_skew->count() > 0 ? " s ahead of" : " s behind") + " this node's",
                 "synchronize the clocks of both machines, for example with NTP"});
}

}  // namespace

std::vector<member_summary> other_members(const call& asked) {
  const auto* const cluster = if_member(asked.node.cluster);
  auto out = cluster == nullptr ? std::vector<member_summary>{} : cluster->summary().members;
  std::erase_if(out, [](const member_summary& one) { return one.is_self; });
  return out;
}

std::string cluster_name_of(const call& asked) {
  auto given = asked.access->cluster_name();
  return given.empty() ? asked.node.broker.oldest_node_name() : given;
}

std::string no_such_node(const call& asked, const std::string& name) {
  std::string others;
  for (const auto& one : other_members(asked))
    others += (others.empty() ? ", in a cluster with " : ", ") + in_quotes(one.name);
  return "there is no node '" + name + "': this one is '" + asked.node.broker.node_name() + "'" + others;
}

response refusal_by_cluster(const error& why) {
  return error_response(why.code == errc::refused ? 409 : 503, why.text);
}

std::vector<problem_summary> problems_of(const cluster_summary& cluster) {
  std::vector<problem_summary> out;
  if (const auto spare = cluster.spare_voters(); spare < 0) {
    out.push_back({"no_majority", "cluster",
                   "this node can reach no majority: nothing can be declared, bound or deleted",
                   "start " + std::to_string(-spare) +
                       " more of the voting nodes, or fix the network; if they are permanently lost, see "
                       "`posthorn cluster recover --help`"});
  }
  for (const auto& one : cluster.members) {
    if (one.is_self) continue;
    if (!one.is_running) {
      out.push_back({"node_down", one.name,
                     "the node is stopped or unreachable, and queues stored only on it are unavailable",
                     "start it again; if it is permanently lost, see `posthorn cluster forget --help`",
                     one.down_since});
    }
    for (const auto& alarm : one.alarms) {
      out.push_back({alarm,
                     "/",
                     "publishers are blocked: " + one.name + " is low on " + alarm,
                     "posthorn cluster status",
                     0,
                     1,
                     {},
                     one.name});
    }
  }
  for (auto& one : problems_of_groups(cluster)) out.push_back(std::move(one));
  for (auto& one : problems_of_standbys(cluster)) out.push_back(std::move(one));
  for (const auto& one : cluster.members) add_clock_skew(one, out);
  for (const auto& one : cluster.standbys) add_clock_skew(one, out);
  return out;
}

response show_cluster(const call& asked) {
  const auto* const cluster = if_member(asked.node.cluster);
  auto now = cluster == nullptr ? summary_of_node_alone(asked) : with_other_standbys(cluster->summary());
  std::sort(now.members.begin(), now.members.end(),
            [](const auto& a, const auto& b) { return a.name < b.name; });
  take_leaders_word(now);
  std::map<node_number, std::uint64_t> queues;
  std::map<group_id, std::uint64_t> replicated, coordinators;
  std::map<group_id, first_queues> named;
  std::uint64_t unreplicated = 0;
  each_declared_queue(asked, [&](const std::string& vhost, const queue_definition& queue) {
    if (queue.is_hidden()) {
      ++coordinators[queue.group];
    } else if (queue.group != group_id{}) {
      ++replicated[queue.group];
      named.try_emplace(queue.group, queues_named_max).first->second.add(vhost, queue.name);
    } else {
      ++queues[cluster == nullptr ? node_number{} : home_of(queue.id)];
      if (queue.durable && !queue.owner) ++unreplicated;
    }
  });
  for (const auto& group : now.groups) {
    if (const auto home = group.home()) queues[*home] += replicated[group.id];
  }
  json::object out;
  out["clustered"] = cluster != nullptr;
  out["id"] = cluster == nullptr ? json::value(nullptr) : json::value(text_of(now.id));
  out["name"] = text_of(cluster_name_of(asked));
  out["leader"] = now.leader ? json::value(text_of(*now.leader)) : json::value(nullptr);
  out["term"] = now.term;
  out["majority"] = now.spare_voters() >= 0;
  out["unreplicated_queues"] = unreplicated;
  out["spreading"] = now.is_spreading;
  auto& nodes = out["nodes"].emplace_array();
  for (const auto& one : now.members) nodes.push_back(member_as_json(one, queues[one.number]));
  auto& groups = out["groups"].emplace_array();
  replica_choices chosen;
  for (const auto& group : asked.access->groups()) chosen[group->id] = group->chosen;
  for (const auto& group : now.groups) {
    auto shown = group_as_json(group, now, replicated[group.id]);
    shown["chosen"] = list_of(chosen[group.id]);
    shown["first_queues"] = named.try_emplace(group.id, queues_named_max).first->second.as_json();
    shown["coordinators"] = coordinators[group.id];
    shown["kinds"] = list_of(asked.access->kinds_of(group.id));
    groups.push_back(std::move(shown));
  }
  return json_response(out);
}

void forget_node(const call& asked, const responder& answer) {
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr)
    return answer(error_response(409, "this is a standalone node: there is no other node to forget"));
  const auto now = with_other_standbys(cluster->summary());
  const auto* const who = now.find(asked["node"]);
  if (who == nullptr) return answer(error_response(404, no_such_node(asked, asked["node"])));
  if (who->is_running) {
    return answer(
        error_response(409, "the node " + in_quotes(who->name) +
                                " is running: stop it first, or run `posthorn cluster leave` against it. A "
                                "node that has just crashed counts as down after cluster.down_after"));
  }
  if (now.spare_voters() < 0)
    return answer(
        error_response(503, "only a majority can forget a node: start more of the voting nodes first"));
  if (auto no = has_flag(asked, "force") ? std::nullopt : refusal_to_lose_queues(asked, now, *who))
    return answer(std::move(*no));
  cluster->forget(who->number, [answer](const result<void>& outcome) {
    if (outcome) return answer(done());
    answer(refusal_by_cluster(outcome.error()));
  });
}

}  // namespace posthorn::http
