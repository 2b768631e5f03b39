//   POST /api/cluster/join               {"node": "host:port"}
//   POST /api/cluster/leave?force=true
//   GET  /api/app                        the node's name, and that it runs
//   POST /api/app/stop, start, reset     a node that is stopped answers these elsewhere: node/stopped_server.hpp
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/views/json_body.hpp"
#include "management/views/membership_view.hpp"

namespace posthorn::http {
namespace {

response no_change_of_cluster() {
  return error_response(409, "this node is embedded in a program, whose settings determine its cluster");
}

membership_view::outcome change_of_cluster_to(const responder& answer) {
  return [answer](const result<std::string>& former) {
    if (!former)
      return answer(error_response(former.error().code == errc::refused ? 409 : 503, former.error().text));
    boost::json::object out;
    out["former_store"] = text_of(*former);
    answer(json_response(out, 202));
  };
}

}  // namespace

void join_cluster(const call& asked, const responder& answer) {
  const auto body = json_body(asked.request);
  if (!body) return answer(error_response(400, body.error().text));
  const auto address = text_in(*body, "node");
  if (!address) return answer(error_response(400, R"(name a node of the cluster: {"node": "mq1:25672"})"));
  if (asked.node.membership == nullptr) return answer(no_change_of_cluster());
  asked.node.membership->join(*address, change_of_cluster_to(answer));
}

void leave_cluster(const call& asked, const responder& answer) {
  if (asked.node.membership == nullptr) return answer(no_change_of_cluster());
  asked.node.membership->leave(has_flag(asked, "force"), change_of_cluster_to(answer));
}

response show_app(const call& asked) {
  return json_response(
      boost::json::object{{"name", text_of(asked.node.broker.node_name())}, {"running", true}});
}

void stop_app(const call& asked, const responder& answer) {
  if (asked.node.membership == nullptr)
    return answer(error_response(409, "this node is embedded in a program, and stops with it"));
  asked.node.membership->stop_app([answer](const result<void>& taken) {
    answer(taken ? json_response(boost::json::object{}, 202) : error_response(503, taken.error().text));
  });
}

response start_app(const call&) { return done(); }

response reset_app(const call&) {
  return error_response(409, "only a stopped node can be reset: give stop_app first");
}

}  // namespace posthorn::http
