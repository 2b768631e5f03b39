#include "management/api/core/other_nodes.hpp"

#include "base/readable_text.hpp"
#include "durable/live/token_gate.hpp"
#include "management/api/core/json_answer.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <atomic>
#include <utility>

namespace posthorn::http {

void pass_call(const call& asked, node_number to, const request& what, std::chrono::milliseconds within,
               std::function<void(result<response>)> answer) {
  auto& cluster = *asked.node.cluster;
  passed_call passed{asked.account(), what};
  if (asked.holder) return cluster.pass(to, {{}, what, asked.holder->text}, within, std::move(answer));
  if (!uses_registry(asked.external.get())) passed.encoded_identity = encode_identity(*asked.external);
  cluster.pass(to, std::move(passed), within, std::move(answer));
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
