// Replicas of queues. Each has one, on its home node.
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
                        "a queue has one replica, which stays on its home node: to have it elsewhere, "
                        "declare a new queue there and move the messages");
}

}  // namespace

response show_replicas(const call& asked) {
  const auto queue = asked.node.broker.show_queue(asked["vhost"], asked["queue"]);
  if (!queue) return error_response(404, "there is no queue '" + asked["queue"] + "'");
  if (queue->type != "quorum") {
    const auto reason = "the queue '" + queue->name + "' is of the type " + queue->type +
                        ", which has no replicas: quorum has";
    return json_response(json::object{{"status", "failed"}, {"reason", text_of(reason)}}, 503);
  }
  const auto written = queue->passed.front().value;
  json::object only;
  only["Node Name"] = text_of(queue->node);
  only["Raft State"] = "leader";
  only["Membership"] = "voter";
  for (const char* index : {"Last Log Index", "Last Written", "Last Applied", "Commit Index"})
    only[index] = written;
  only["Snapshot Index"] = -1;
  only["Term"] = 1;
  only["Machine Version"] = 0;
  return json_response(json::array{std::move(only)});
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
  return other_members(asked).empty() ? done() : refusal_of_replicas();
}

}  // namespace posthorn::http
