// Replicas of queues. They are those of the queue's group; a node alone has the only one.
//
//   POST …/replicas/add, DELETE …/replicas/delete   {"node": "mq4"}: the queue's group gets a replica there, or gives it up
//   POST …/on/NODE/grow, DELETE …/on/NODE/shrink    the same for the groups of all queues that fit the body's patterns
#include "access/group_record.hpp"
#include "access/pattern.hpp"
#include "base/readable_text.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/core/visible_actors.hpp"
#include "management/views/json_body.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <optional>
#include <string>
#include <utility>

namespace posthorn::http {

namespace json = boost::json;

namespace {

response no_member(const call& asked, const std::string& node) {
  return error_response(400, "the node '" + node + "' is not a member of this cluster, which consists of '" +
                                 asked.node.broker.node_name() + "' alone");
}

// Counts the queues that a call is about, by their groups.
using named_groups = std::map<group_id, std::uint64_t>;

result<named_groups> group_of_queue(const call& asked) {
  const auto where = find_topology(asked, asked["vhost"]);
  const auto* const queue = where ? where->find_queue(asked["queue"]) : nullptr;
  if (queue == nullptr || (*queue)->of_actor)
    return error{errc::unreachable, "there is no queue " + in_quotes(asked["queue"])};
  if ((*queue)->group != group_id{}) return named_groups{{(*queue)->group, 1}};
  return refused("the queue " + in_quotes(asked["queue"]) +
                 " has one replica, which stays on its node: a policy with ha-mode makes it replicated");
}

result<named_groups> groups_that_fit(const call& asked, const json::object& fields) {
  const auto vhosts = pattern::compile(text_in(fields, "vhost_pattern").value_or(""));
  if (!vhosts) return refused("the vhost_pattern is invalid: " + vhosts.error().text);
  const auto queues = pattern::compile(text_in(fields, "queue_pattern").value_or(""));
  if (!queues) return refused("the queue_pattern is invalid: " + queues.error().text);
  named_groups out;
  for (const auto& where : topologies_of(asked)) {
    if (!vhosts->matches(where->vhost())) continue;
    where->for_each_queue([&](const queue_ptr& queue) {
      if (!queue->of_actor && queue->group != group_id{} && queues->matches(queue->name))
        out[queue->group] += queue->is_hidden() ? 0U : 1U;
    });
  }
  return out;
}

// Gives the members that have the group's replicas, or will when an earlier choice is carried out.
std::vector<std::string> holders_of(const call& asked, const cluster_summary& cluster,
                                    const group_summary& group) {
  std::vector<std::string> out;
  auto count = group.replicas.size();
  for (const auto& record : asked.access->groups()) {
    if (record->id != group.id || record->chosen.empty()) continue;
    out = record->chosen;
    count = out.size();
  }
  std::erase_if(out, [&cluster](const std::string& name) { return cluster.find(name) == nullptr; });
  for (const auto& one : group.replicas) {
    const bool is_new = one.votes && !one.name.empty() && std::count(out.begin(), out.end(), one.name) == 0;
    if (is_new && out.size() < count) out.push_back(one.name);
  }
  return out;
}

struct replica_order {
  const member_summary& node;
  bool adds = false, only_even = false;
};

// Gives the new holders of the group; none: it stays as it is.
result<std::vector<std::string>> holders_after(const replica_order& order, const call& asked,
                                               const cluster_summary& cluster, group_id id) {
  const auto which = "group " + std::to_string(id.value);
  const auto* const group = cluster.find(id);
  if (group == nullptr || !group->leader)
    return overloaded(which + " currently has no leader: try again later");
  auto holders = holders_of(asked, cluster, *group);
  const bool has = std::count(holders.begin(), holders.end(), order.node.name) != 0;
  if (has == order.adds || (order.only_even && holders.size() % 2 != 0)) return std::vector<std::string>{};
  if (order.adds) {
    holders.push_back(order.node.name);
  } else {
    std::erase(holders, order.node.name);
  }
  if (holders.empty())
    return refused(in_quotes(order.node.name) + " has the only replica of " + which + ", which stays");
  const auto running = std::count_if(holders.begin(), holders.end(),
                                     [&cluster](const auto& name) { return cluster.find(name)->is_running; });
  if (2 * static_cast<std::size_t>(running) <= holders.size())
    return refused(which + " would have no majority running: start its other nodes first");
  std::sort(holders.begin(), holders.end());
  return holders;
}

void change_replicas_in(cluster_view& cluster, const call& asked, const json::object& fields,
                        const std::string& name, const responder& answer) {
  const auto now = cluster.summary();
  const auto* const node = now.find(name);
  if (node == nullptr) return answer(error_response(400, no_such_node(asked, name)));
  const auto strategy = text_in(fields, "strategy").value_or("all");
  if (strategy != "all" && strategy != "even")
    return answer(error_response(400, "the strategy must be all or even, not " + in_quotes(strategy)));
  const bool is_of_one = asked.find("queue") != nullptr, adds = asked.request.method == "POST";
  const auto named = is_of_one ? group_of_queue(asked) : groups_that_fit(asked, fields);
  if (!named) return answer(error_response(named.error()));
  if (adds && (!node->is_running || !node->keeps_queues))
    return answer(
        error_response(409, in_quotes(name) + (node->is_running ? " stores no queues" : " is down")));
  replica_choices chosen;
  std::vector<std::string> notes;
  for (const auto& [id, count] : *named) {
    auto holders = holders_after({*node, adds, adds && strategy == "even"}, asked, now, id);
    if (!holders && is_of_one) return answer(refusal_by_cluster(holders.error()));
    if (!holders) notes.push_back(holders.error().text);
    if (holders && !holders->empty()) chosen[id] = std::move(*holders);
  }
  std::uint64_t others = 0;
  for (const auto& vhost : asked.access->vhosts()) {
    if (const auto where = find_topology(asked, vhost->what.name))
      where->for_each_queue([&](const queue_ptr& queue) {
        if (!queue->is_hidden()) others += chosen.count(queue->group);
      });
  }
  for (const auto& [id, holders] : chosen) others -= std::min(others, named->at(id));
  if (others != 0)
    notes.push_back("queues share their replicas in groups, so this also changes those of " +
                    std::to_string(others) + " more");
  cluster.choose_replicas(std::move(chosen), [answer, notes](const result<void>& outcome) {
    auto told = outcome ? done() : refusal_by_cluster(outcome.error());
    if (outcome) add_warnings(told, notes);
    answer(std::move(told));
  });
}

json::array replicas_as_json(const group_summary& group) {
  json::array out;
  for (const auto& one : group.replicas) {
    auto& shown = out.emplace_back(json::object{}).get_object();
    shown["Node Name"] = text_of(one.name);
    shown["Raft State"] = group.leader == one.node ? "leader" : one.is_running ? "follower" : "noproc";
    shown["Membership"] = one.votes ? "voter" : "promotable";
    for (const char* index : {"Last Log Index", "Last Written", "Last Applied", "Commit Index"})
      shown[index] = group.committed - std::min(group.committed, one.lag);
    shown["Snapshot Index"] = -1;
    shown["Term"] = group.term;
    shown["Machine Version"] = 0;
  }
  return out;
}

}  // namespace

response show_replicas(const call& asked) {
  const auto queue = visible_queue_in_path(asked);
  if (!queue) return error_response(404, "there is no queue '" + asked["queue"] + "'");
  if (const auto* const cluster = if_member(asked.node.cluster)) {
    const auto now = cluster->summary();
    if (const auto* const group = now.find(group_id{queue->group}))
      return json_response(replicas_as_json(*group));
  }
  if (queue->type != "quorum") {
    const auto reason = "the queue '" + queue->name + "' is of the type " + queue->type +
                        ", which has no replicas: only quorum queues do";
    return json_response(json::object{{"status", "failed"}, {"reason", text_of(reason)}}, 503);
  }
  const auto written = static_cast<std::uint64_t>(queue->passed.front().value);
  const replica_summary only{{}, queue->node, true, true};
  return json_response(replicas_as_json({{}, only.node, 1, written, {only}}));
}

void change_replicas(const call& asked, const responder& answer) {
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  if (const auto checked = check_texts(*fields, {"vhost_pattern", "queue_pattern", "strategy"}); !checked)
    return answer(error_response(checked.error()));
  const auto* const node = asked.find("node");
  const auto name = node != nullptr ? std::optional{*node} : text_in(*fields, "node");
  if (!name) return answer(error_response(400, "the field 'node' is missing: the name of the node"));
  if (auto* const cluster = if_member(asked.node.cluster))
    return change_replicas_in(*cluster, asked, *fields, *name, answer);
  if (*name != asked.node.broker.node_name()) return answer(no_member(asked, *name));
  if (asked.request.method == "DELETE")
    return answer(error_response(400, "this node has the only replica, which cannot be removed"));
  answer(done());  // it is there
}

}  // namespace posthorn::http
