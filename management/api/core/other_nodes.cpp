#include "management/api/core/other_nodes.hpp"

#include "access/directory_admin.hpp"
#include "base/readable_text.hpp"
#include "durable/live/token_gate.hpp"
#include "management/api/core/json_answer.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <atomic>
#include <utility>

namespace posthorn::http {
namespace {

// Only a node that ignores the forwarded identity asks for a password.
result<response> explained_for_external_user(result<response> told) {
  const auto is_challenge = [](const auto& header) { return header.first == "WWW-Authenticate"; };
  if (!told || std::none_of(told->headers.begin(), told->headers.end(), is_challenge)) return told;
  return overloaded(
      "a node that must handle this request runs a version without OAuth 2 and LDAP logins: upgrade it, or "
      "log in as a local user");
}

}  // namespace

// A node of an older version does not know the data directory's administrator, and answers 401 without doing
// anything. It is then asked again in the name of a user who is an administrator.
void pass_call(const call& asked, node_number to, const request& what, std::chrono::milliseconds within,
               std::function<void(result<response>)> answer) {
  auto& cluster = *asked.node.cluster;
  passed_call passed{asked.account(), what};
  if (asked.holder) return cluster.pass(to, {{}, what, asked.holder->text}, within, std::move(answer));
  if (!uses_registry(asked.external.get())) {
    passed.encoded_identity = encode_identity(*asked.external);
    return cluster.pass(to, std::move(passed), within, [answer = std::move(answer)](result<response> told) {
      answer(explained_for_external_user(std::move(told)));
    });
  }
  std::string substitute;
  if (passed.user == directory_admin_name) {
    asked.access->users().for_each_user([&](const user& each) {
      if (each.may_administer() && (substitute.empty() || each.name == "guest")) substitute = each.name;
    });
  }
  if (substitute.empty()) return cluster.pass(to, std::move(passed), within, std::move(answer));
  cluster.pass(to, std::move(passed), within,
               [&cluster, to, within, again = passed_call{substitute, what}, later = asked.later,
                answer = std::move(answer)](result<response> told) {
                 if (!told || told->status != 401) return answer(std::move(told));
                 (*later)([&cluster, to, within, again, answer] { cluster.pass(to, again, within, answer); });
               });
}

void run_on_each(std::vector<member_summary> nodes, handler local, const call& asked, const request& whole,
                 answer_joiner join, const responder& answer) {
  struct gathering {
    std::vector<part_of_answer> parts;  // each is written once, by the thread that brings it
    std::atomic<std::size_t> left{0};
  };
  const auto all = std::make_shared<gathering>();
  for (auto& one : nodes) all->parts.push_back({std::move(one)});
  all->left = all->parts.size();
  const auto conclude = [all, joined = std::move(join), answer] { answer(joined(all->parts)); };
  for (auto& part : all->parts) {
    const auto take = [all, &part, conclude, later = asked.later](result<response> told) {
      part.told = std::move(told);
      if (--all->left == 0) (*later)(conclude);
    };
    if (part.from.is_self) {
      local({asked.node, whole, asked.values, asked.who, asked.access, asked.later, asked.samples,
             asked.imports, asked.external},
            take);
    } else {
      pass_call(asked, part.from.number, whole,
                whole.is_read() ? cluster_view::list_time : cluster_view::order_time, take);
    }
  }
}

bool is_for_one_part(const request& asked) { return parameter_in(asked.query, "local").has_value(); }

void merge_from_nodes(handler local, const call& asked, answer_joiner join, const responder& answer) {
  const auto only = parameter_in(asked.request.query, "node").value_or("*");
  if (is_for_one_part(asked.request)) return local(asked, answer);
  std::vector<member_summary> nodes;
  if (const auto* const cluster = if_member(asked.node.cluster)) {
    nodes = cluster->summary().members;
  } else {
    auto& self = nodes.emplace_back();
    self.name = asked.node.broker.node_name();
    self.is_self = self.is_running = true;
  }
  if (only != "*") std::erase_if(nodes, [&only](const member_summary& one) { return one.name != only; });
  if (nodes.empty()) return answer(error_response(404, "there is no node " + in_quotes(only)));
  auto whole = asked.request;
  whole.query += whole.query.empty() ? "local=1" : "&local=1";
  run_on_each(std::move(nodes), local, asked, whole, std::move(join), answer);
}

}  // namespace posthorn::http
