// Replicas of queues. They are those of the queue's group; a node alone has the only one.
#include "gateway/http/handlers.hpp"
#include "gateway/http/json_answer.hpp"
#include "gateway/http/json_body.hpp"
#include "gateway/http/members.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <optional>
#include <string>
#include <utility>

namespace posthorn::http {

namespace json = boost::json;

namespace {

response no_member(const call& asked, const std::string& node) {
  return error_response(400, "the node '" + node + "' is no member of this cluster, which is '" +
                                 asked.node.broker.node_name() + "' alone");
}

response refusal_of_replicas() {
  return error_response(400,
                        "replicas are not moved by hand: those of a replicated queue follow the nodes that "
                        "join and are forgotten, and a queue with one replica stays on its home node");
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
  const auto queue = asked.node.broker.show_queue(asked["vhost"], asked["queue"]);
  if (!queue) return error_response(404, "there is no queue '" + asked["queue"] + "'");
  if (const auto* const cluster = if_member(asked.node.cluster)) {
    const auto now = cluster->summary();
    if (const auto* const group = now.find(group_id{queue->group}))
      return json_response(replicas_as_json(*group));
  }
  if (queue->type != "quorum") {
    const auto reason = "the queue '" + queue->name + "' is of the type " + queue->type +
                        ", which has no replicas: quorum has";
    return json_response(json::object{{"status", "failed"}, {"reason", text_of(reason)}}, 503);
  }
  const auto written = static_cast<std::uint64_t>(queue->passed.front().value);
  const replica_summary only{{}, queue->node, true, true};
  return json_response(replicas_as_json({{}, only.node, 1, written, {only}}));
}

response change_replicas(const call& asked) {
  const auto* const node = asked.find("node");
  const auto fields = node == nullptr ? json_body(asked.request) : json::object{};
  if (!fields) return error_response(fields.error());
  const auto name = node != nullptr ? std::optional{*node} : text_in(*fields, "node");
  if (!name) return error_response(400, "the field 'node' is missing: the name of the node");
  if (const auto* const cluster = if_member(asked.node.cluster)) {
    if (cluster->summary().find(*name) == nullptr) return error_response(400, no_such_node(asked, *name));
    return refusal_of_replicas();
  }
  if (*name != asked.node.broker.node_name()) return no_member(asked, *name);
  if (asked.request.method == "DELETE")
    return error_response(400, "this node has the only replica, which stays");
  return done();  // it is there
}

// On a node alone, every queue is where it can be.
response rebalance_queues(const call& asked) {
  return other_members(asked).empty()
             ? done()
             : error_response(400, "leaders move one at a time: `posthorn cluster transfer QUEUE --to NODE`");
}

}  // namespace posthorn::http
