//   POST /api/cluster/join               {"node": "host:port"}
//   POST /api/cluster/leave?force=true
#include "gateway/http/handlers.hpp"
#include "gateway/http/json_answer.hpp"
#include "gateway/http/json_body.hpp"
#include "gateway/http/membership_view.hpp"
#include "gateway/http/topology_order.hpp"

namespace posthorn::http {
namespace {

response no_change_of_cluster() {
  return error_response(409,
                        "this node runs within a program, whose settings say to which cluster it belongs");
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

}  // namespace posthorn::http
