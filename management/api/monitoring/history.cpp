//   GET /api/history?of=queue|kind|node&name=A&name=B&vhost=/&range=15m|1h|1d&metric=in&node=NAME
#include "management/api/monitoring/history.hpp"

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/core/visible_actors.hpp"
#include "management/api/monitoring/history_parts.hpp"
#include "management/views/history_view.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

struct history_query {
  history_subject of{};
  std::string vhost, metric;  // `metric` is empty for all
  std::vector<std::string> names{};
  history_window window{};
};

// Returns the position of the value among the valid ones.
result<std::size_t> history_choice(std::string_view name, std::string_view value,
                                   std::initializer_list<std::string_view> valid) {
  const auto* const found = std::find(valid.begin(), valid.end(), value);
  if (found != valid.end()) return static_cast<std::size_t>(found - valid.begin());
  std::string all;
  for (const auto one : valid) all += (all.empty() ? "" : ", ") + std::string{one};
  return refused(std::string{name} + " must be one of " + all);
}

result<history_query> history_query_of(const call& asked) {
  constexpr std::size_t names_max = 100;
  auto given = given_values::in_query(asked.request);
  const auto of = history_choice("of", given.text("of").value_or(""), {"queue", "kind", "node"});
  const auto range = history_choice("range", given.text("range").value_or("15m"), {"15m", "1h", "1d"});
  history_query out{.vhost = given.text("vhost").value_or("/"), .metric = given.text("metric").value_or("")};
  for (const auto* const name : {"name", "node", "local"}) (void)given.find(name);
  if (const auto wrong = given.fault()) return *wrong;
  if (!of) return of.error();
  if (!range) return range.error();
  const auto metric =
      history_choice("metric", out.metric, {"in", "out", "depth", "p50_us", "p99_us", "cpu_percent"});
  if (!metric && !out.metric.empty()) return metric.error();
  const auto parameters = parse_query(asked.request.query);
  if (!parameters) return parameters.error();
  for (const auto& [name, value] : *parameters) {
    if (name == "name") out.names.push_back(value);
  }
  if (out.names.empty() || out.names.size() > names_max)
    return refused("give the parameter 'name' between 1 and 100 times");
  out.of = static_cast<history_subject>(*of);
  // An interval is shown a second after its end, when all nodes have sampled it.
  out.window = {static_cast<load_range>(*range),
                (asked.node.history->date().value_or(0) - 1000) / load_tick_ms - 1};
  return out;
}

// The parts are in the order of the names; null where this node has recorded nothing.
response own_history(const call& asked) {
  const auto query = history_query_of(asked);
  if (!query) return error_response(query.error());
  json::array parts;
  const auto where = query->of == history_subject::queue ? find_topology(asked, query->vhost) : nullptr;
  const visible_actors actors{asked};
  for (const auto& name : query->names) {
    const auto recorded = where && actors.hides(*where, name)
                              ? std::nullopt
                              : asked.node.history->find(query->of, query->vhost, name);
    parts.push_back(recorded ? json::value(history_part(*recorded, query->window, query->metric))
                             : json::value(nullptr));
  }
  return json_response(parts);
}

// Returns the nodes of the queried queues, or nullopt if any node may have run one of them.
std::optional<std::set<node_number>> homes_of_queried(const call& asked, const history_query& query) {
  const auto where = query.of == history_subject::queue ? find_topology(asked, query.vhost) : nullptr;
  if (!where) return std::nullopt;
  std::set<node_number> out;
  for (const auto& name : query.names) {
    const auto* const queue = where->find_queue(name);
    if (queue == nullptr) continue;
    if ((*queue)->group != group_id{}) return std::nullopt;
    out.insert(home_of((*queue)->id));
  }
  return out;
}

response joined_history(const history_query& query, const std::optional<std::set<node_number>>& homes,
                        const std::vector<part_of_answer>& parts) {
  const auto& names = query.names;
  std::vector<merged_history> merged(names.size(),
                                     merged_history{query.window, query.of != history_subject::queue});
  std::vector<std::string> warnings;
  for (const auto& part : parts) {
    if (query.of == history_subject::node &&
        std::find(names.begin(), names.end(), part.from.name) == names.end())
      continue;
    const auto body =
        part.told && part.told->status == 200 ? parse_json(part.told->body).value : json::value{};
    const auto* const all = body.if_array();
    if (all == nullptr || all->size() != names.size()) {
      if (homes && !homes->contains(part.from.number)) continue;
      warnings.push_back("What node " + in_quotes(part.from.name) + " has recorded is missing: it " +
                         (!part.told ? "is down or does not respond." : "is starting."));
      continue;
    }
    for (std::size_t index = 0; index < names.size(); ++index) {
      if (const auto* const one = (*all)[index].if_object()) merged[index].add(*one);
    }
  }
  json::array series;
  for (std::size_t index = 0; index < names.size(); ++index) {
    auto one = merged[index].as_json(query.metric);
    one["name"] = text_of(names[index]);
    series.push_back(std::move(one));
  }
  auto out = json_response(json::object{{"from", query.window.first_tick() * load_tick_ms},
                                        {"until", (query.window.last_tick + 1) * load_tick_ms},
                                        {"step_ms", resolution_of(query.window.range).ticks * load_tick_ms},
                                        {"series", std::move(series)},
                                        {"warnings", list_of(warnings)}});
  add_warnings(out, warnings);
  return out;
}

}  // namespace

void show_history(const call& asked, const responder& answer) {
  if (asked.node.history == nullptr || !asked.node.history->date())
    return answer(error_response(503, "the node is starting, and has no history yet"));
  const auto query = history_query_of(asked);
  if (!query) return answer(error_response(query.error()));
  if (query->of != history_subject::queue) {
    if (auto no = refusal_of(who_may::operators, asked)) return answer(std::move(*no));
  } else if (!asked.access->find_vhost(query->vhost) || !asked.may_see(query->vhost)) {
    return answer(error_response(404, "no virtual host " + query->vhost));
  }
  const auto join = [wanted = *query,
                     homes = homes_of_queried(asked, *query)](const std::vector<part_of_answer>& parts) {
    return joined_history(wanted, homes, parts);
  };
  merge_from_nodes(own_history, asked, join, answer);
}

}  // namespace posthorn::http
