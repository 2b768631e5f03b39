//   POST /api/cluster/transfer   {"vhost": "/", "queue": "orders", "to": "mq2"} or {"group": 3, "to": "mq2"}
#include "management/api/cluster/groups.hpp"

#include "base/readable_text.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/views/json_body.hpp"

#include <string>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

result<group_id> group_in(const json::object& fields, const call& asked) {
  const auto* const number = fields.if_contains("group");
  const auto name = text_in(fields, "queue");
  if ((number != nullptr) == name.has_value())
    return refused(
        R"(name either a queue or a group: {"queue": "orders", "to": "mq2"} or {"group": 3, "to": "mq2"})");
  if (!name) {
    if (!number->is_int64() || number->get_int64() <= 0)
      return refused("the field 'group' must be a group number from `posthorn cluster status`");
    return group_id{static_cast<std::uint64_t>(number->get_int64())};
  }
  const auto vhost = text_in(fields, "vhost").value_or("/");
  const auto where = find_topology(asked, vhost);
  const auto* const queue = where ? where->find_queue(*name) : nullptr;
  // A replicated exchange can be named like a queue, unless a replicated queue has the same name.
  if (const auto* const exchange = where ? where->find_exchange(*name) : nullptr;
      exchange != nullptr && exchange->definition.group != group_id{} &&
      (queue == nullptr || (*queue)->group == group_id{}))
    return exchange->definition.group;
  if (queue == nullptr || (*queue)->of_actor) {
    const bool may_be_actor = vhost == "/" && name->find('/') != std::string::npos;
    if (const auto group = may_be_actor ? asked.access->group_of_actor(*name) : group_id{};
        group != group_id{})
      return group;
    return error{errc::unreachable,
                 "there is no queue " + in_quotes(*name) + " in virtual host " + in_quotes(vhost)};
  }
  if ((*queue)->group == group_id{}) {
    return refused("the queue " + in_quotes(*name) +
                   " has one replica, which stays on its node: a policy with ha-mode makes it replicated");
  }
  return (*queue)->group;
}

std::string voters_in_words(const group_summary& group) {
  std::string out;
  for (const auto& one : group.replicas) {
    if (one.votes && !one.name.empty()) out += (out.empty() ? "" : ", ") + in_quotes(one.name);
  }
  return out;
}

std::string groups_have(std::uint64_t count) {
  return std::to_string(count) + (count == 1 ? " Raft group has" : " Raft groups have");
}

}  // namespace

void take_leaders_word(cluster_summary& cluster) {
  for (const auto& member : cluster.members) {
    if (!member.report || member.is_self) continue;
    for (const auto& told : member.report->led_groups) {
      for (auto& group : cluster.groups) {
        if (group.id != told.id || told.term < group.term) continue;
        group.leader = member.number;
        group.term = told.term;
        group.committed = told.committed;
        group.replicas = told.replicas;
      }
    }
  }
}

json::object group_as_json(const group_summary& group, const cluster_summary& cluster, std::uint64_t queues) {
  const auto* const leader = cluster.find(group.leader);
  json::object out;
  out["id"] = group.id.value;
  out["leader"] = leader != nullptr ? json::value(text_of(leader->name)) : json::value(nullptr);
  out["term"] = group.term;
  out["queues"] = queues;
  auto& replicas = out["replicas"].emplace_array();
  for (const auto& one : group.replicas) {
    auto& shown = replicas.emplace_back(json::object{}).get_object();
    shown["node"] = one.name.empty() ? json::value(nullptr) : json::value(text_of(one.name));
    shown["votes"] = one.votes;
    shown["running"] = one.is_running;
    shown["in_sync"] = leader != nullptr && one.is_running && !one.is_behind && !one.gets_copy;
    shown["gets_copy"] = one.gets_copy;
    shown["lag"] = leader != nullptr && leader->report ? json::value(one.lag) : json::value(nullptr);
  }
  return out;
}

void add_replicas(queue_summary& queue, const cluster_summary& cluster) {
  const auto* const group = cluster.find(group_id{queue.group});
  if (group == nullptr) return;
  if (const auto* const home = cluster.find(group->home())) queue.node = home->name;
  for (const auto& one : group->replicas) {
    if (!one.votes || one.name.empty()) continue;
    queue.members.push_back(one.name);
    if (one.is_running) queue.online.push_back(one.name);
  }
}

std::vector<problem_summary> problems_of_groups(const cluster_summary& cluster) {
  std::uint64_t leaderless = 0, lacking = 0;
  for (const auto& group : cluster.groups) {
    if (!group.leader) {
      ++leaderless;
    } else if (group.lacks_replicas()) {
      ++lacking;
    }
  }
  const std::string remedy =
      "start the nodes that `posthorn cluster status` shows as down, or fix the network";
  std::vector<problem_summary> out;
  if (leaderless != 0) {
    out.push_back({"no_leader", "cluster",
                   groups_have(leaderless) + " no leader: the affected queues and actors are unavailable",
                   remedy + "; if they are permanently lost, see `posthorn cluster recover --help`", 0,
                   leaderless});
  }
  if (lacking != 0) {
    out.push_back(
        {"few_replicas", "cluster",
         groups_have(lacking) +
             " an unreachable replica: the affected queues and actors continue on the other replicas",
         remedy, 0, lacking});
  }
  if (const auto alone = static_cast<std::uint64_t>(
          std::ranges::count_if(cluster.groups, &group_summary::has_one_replica))) {
    out.push_back(
        {"one_replica", "cluster",
         groups_have(alone) + " only one replica: the affected queues and actors are lost with its disk",
         "run at least three nodes that keep queues, and wait until `posthorn cluster status` shows "
         "their replicas",
         0, alone});
  }
  return out;
}

result<group_summary> group_named_by(const call& asked) {
  const auto fields = json_body(asked.request);
  if (!fields) return fields.error();
  if (const auto checked = check_texts(*fields, {"vhost", "queue", "to"}); !checked) return checked.error();
  const auto id = group_in(*fields, asked);
  if (!id) return id.error();
  const auto now = asked.node.cluster->summary();
  if (const auto* const found = now.find(*id)) return *found;
  return error{errc::unreachable,
               "there is no group " + std::to_string(id->value) + ": `posthorn cluster status` lists them"};
}

bool can_hand_over_soon(const group_summary& group, const call& asked) {
  const auto now = asked.node.cluster->summary();
  const auto runs = [](const member_summary* one) { return one != nullptr && one->is_running; };
  return runs(now.find(text_in(*json_body(asked.request), "to").value_or(""))) &&
         group.has_majority_of([&](const auto& replica) { return runs(now.find(replica.node)); });
}

void transfer_lead(const call& asked, const responder& answer) {
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr)
    return answer(error_response(409, "this is a standalone node: no other node can lead its queues"));
  const auto group = group_named_by(asked);
  if (!group) return answer(error_response(group.error()));
  const auto name = text_in(*json_body(asked.request), "to");
  if (!name) return answer(error_response(400, "the field 'to' is missing: the name of the new leader"));
  const auto now = cluster->summary();
  const auto* const to = now.find(*name);
  if (to == nullptr) return answer(error_response(400, no_such_node(asked, *name)));
  const auto which = "group " + std::to_string(group->id.value);
  // The leader itself goes on, since it has to know that its lead is wanted there.
  if (group->leader == to->number && !to->is_self) return answer(done());
  if (to->is_drained && group->leader != to->number)
    return answer(
        error_response(409, in_quotes(*name) + " is being drained: `posthorn cluster resume` ends that"));
  if (group->leader != cluster->self())
    return answer(error_response(503, which + " currently has no leader: try again in a moment"));
  if (!group->has_voter(to->number)) {
    return answer(error_response(409, in_quotes(*name) + " has no voting replica of " + which +
                                          "; nodes with one: " + voters_in_words(*group)));
  }
  cluster->hand_over(group->id, to->number, [answer](const result<void>& outcome) {
    if (outcome) return answer(done());
    answer(refusal_by_cluster(outcome.error()));
  });
}

}  // namespace posthorn::http
