#include "management/api/cluster/merged.hpp"

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/health_steps.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

struct node_body {
  std::string node;
  json::value body;
};
// Merges the successful responses, and may add warnings.
using body_merger = std::function<response(std::vector<node_body>&, std::vector<std::string>& warnings)>;

double number_of_field(const json::value& within, std::string_view field) {
  const auto* const found = within.is_object() ? within.get_object().if_contains(field) : nullptr;
  return found != nullptr && found->is_number() ? found->to_number<double>() : 0;
}

std::string text_of_field(const json::value& within, std::string_view field) {
  return within.is_object() ? text_in(within.get_object(), field).value_or("") : "";
}

response merged_bodies(const std::vector<part_of_answer>& parts, const body_merger& merge) {
  std::vector<node_body> bodies;
  std::vector<std::string> warnings;
  for (const auto& [from, told] : parts) {
    if (!told) {
      warnings.push_back(told.error().text);
      continue;
    }
    auto body = parse_json(told->body).value;
    if (told->status < 300) {
      bodies.push_back({from.name, std::move(body)});
    } else if (from.is_self || told->status == 400) {
      return *told;
    } else {
      warnings.push_back("the node " + in_quotes(from.name) + " says: " + text_of_field(body, "reason"));
    }
  }
  auto out = merge(bodies, warnings);
  add_warnings(out, warnings);
  return out;
}

// The result refers to `other`.
call with_request(const call& asked, const request& other) {
  return {asked.node,  other,         asked.values,  asked.who,     asked.access,
          asked.later, asked.samples, asked.imports, asked.external};
}

// An invalid query is left for the handler to reject.
request without_parameter(request asked, std::string_view unwanted) {
  const auto parameters = parse_query(asked.query);
  if (!parameters) return asked;
  asked.query.clear();
  for (const auto& [name, value] : *parameters) {
    if (name == unwanted) continue;
    asked.query += (asked.query.empty() ? "" : "&") + percent_encoded(name) + '=' + percent_encoded(value);
  }
  return asked;
}

template <handler::at_once Plain>
response part_of_this_node(const call& asked) {
  return Plain(with_request(asked, without_parameter(without_parameter(asked.request, "node"), "local")));
}

// `Plain` is the handler for one node.
template <handler::at_once Plain>
void merge_if_asked(const call& asked, body_merger merge, const responder& answer) {
  const auto node = parameter_in(asked.request.query, "node");
  if (!node && !is_for_one_part(asked.request)) return answer(Plain(asked));
  const auto whole = node == "*" ? without_parameter(asked.request, "node") : asked.request;
  merge_from_nodes(
      part_of_this_node<Plain>, with_request(asked, whole),
      [merge = std::move(merge)](const auto& parts) { return merged_bodies(parts, merge); }, answer);
}

// Moves the objects of `list` to `to`, and adds the node's name to each.
void take_entries(json::value& list, const std::string& node, json::array& to) {
  if (!list.is_array()) return;
  for (auto& entry : list.get_array()) {
    if (!entry.is_object()) continue;
    entry.get_object()["node"] = text_of(node);
    to.push_back(std::move(entry));
  }
}

// --- events -------------------------------------------------------------------------------------------------------

body_merger event_merger(const call& asked) {
  const auto given =
      whole_number("count", parameter_in(asked.request.query, "count").value_or(""), 1, SIZE_MAX);
  return [count = given ? *given : event_range{}.count_max](std::vector<node_body>& bodies, auto&) {
    json::array all;
    for (auto& [node, body] : bodies) take_entries(body, node, all);
    std::stable_sort(all.begin(), all.end(), [](const json::value& a, const json::value& b) {
      return number_of_field(a, "at") > number_of_field(b, "at");
    });
    if (all.size() > count) all.resize(count);
    return json_response(all);
  };
}

// --- health -------------------------------------------------------------------------------------------------------

using health_sums = std::map<std::string, double, std::less<>>;

// Nodes take their samples at different times, so each sample counts for the multiples of the interval that
// lie between the sample before and itself.
void add_health_samples(const json::object& columns, std::map<std::int64_t, health_sums>& to) {
  constexpr std::int64_t interval = 10'000;
  const auto at = [&columns](std::string_view name, std::size_t index) {
    const auto* const column = columns.if_contains(name);
    const auto* const cell =
        column != nullptr && column->is_array() ? column->get_array().if_contains(index) : nullptr;
    return cell != nullptr && cell->is_number() ? cell->to_number<double>() : 0;
  };
  std::int64_t before = 0;
  for (std::size_t index = 0; at("at", index) != 0; ++index) {
    const auto time = static_cast<std::int64_t>(at("at", index));
    const auto first = std::max(before, time - 2 * interval) / interval * interval + interval;
    before = std::max(before, time);
    for (auto slot = first; slot <= time; slot += interval) {
      for (const auto& column : columns) {
        const std::string_view name = column.key();
        if (name == "at") continue;
        to[slot][std::string{name}] += at(name, index) * (name == "sync_us" ? at("syncs_per_s", index) : 1);
      }
    }
  }
}

response merged_health_history(std::vector<node_body>& bodies, std::vector<std::string>&) {
  std::map<std::int64_t, health_sums> sums;
  json::object out{{"at", json::array{}}};
  // Later times would lack the nodes whose next sample is not due yet.
  auto complete_until = static_cast<double>(INT64_MAX);
  for (const auto& one : bodies) {
    const auto* const columns = one.body.if_object();
    if (columns == nullptr) continue;
    for (const auto& column : *columns) out[column.key()] = json::array{};
    add_health_samples(*columns, sums);
    const auto* const times = columns->contains("at") ? columns->at("at").if_array() : nullptr;
    if (times != nullptr && !times->empty() && times->back().is_number())
      complete_until = std::min(complete_until, times->back().to_number<double>());
  }
  for (auto& [time, sum] : sums) {
    if (static_cast<double>(time) > complete_until) break;
    if (sum["syncs_per_s"] > 0) sum["sync_us"] /= sum["syncs_per_s"];
    for (auto& column : out) {
      auto& values = column.value().get_array();
      if (column.key() == "at") {
        values.emplace_back(time);
      } else {
        values.emplace_back(std::round(sum[std::string{column.key()}] * 10) / 10);
      }
    }
  }
  return json_response(out);
}

// --- traces -------------------------------------------------------------------------------------------------------

// A running trace counts before one that has ended, and then the newer one.
std::pair<std::ptrdiff_t, double> rank_of_trace(const json::value& trace) {
  constexpr std::array<std::string_view, 3> states{"watching", "following", "ended"};
  return {states.end() - std::find(states.begin(), states.end(), text_of_field(trace, "state")),
          number_of_field(trace, "started_at")};
}

response merged_trace(std::vector<node_body>& bodies, std::vector<std::string>& warnings) {
  std::erase_if(bodies, [](const node_body& one) {
    return !one.body.is_object() || !one.body.get_object().contains("watch");
  });
  json::object out{{"state", "none"}};
  std::stable_sort(bodies.begin(), bodies.end(), [](const node_body& a, const node_body& b) {
    return rank_of_trace(a.body) > rank_of_trace(b.body);
  });
  json::array messages;
  double lost = 0;
  for (auto& [node, body] : bodies) {
    const auto& first = bodies.front().body;
    const std::chrono::duration<double, std::milli> apart{
        std::abs(number_of_field(body, "started_at") - number_of_field(first, "started_at"))};
    if (body.at("watch") != first.at("watch") || apart > cluster_view::order_time) {
      warnings.push_back("the node " + in_quotes(node) + " has a different trace");
      continue;
    }
    take_entries(body.get_object()["messages"], node, messages);
    lost += number_of_field(body, "stations_lost");
  }
  if (!bodies.empty()) out = std::move(bodies.front().body.get_object());
  std::stable_sort(messages.begin(), messages.end(), [](const json::value& a, const json::value& b) {
    return number_of_field(a, "at") < number_of_field(b, "at");
  });
  out["stations_lost"] = static_cast<std::uint64_t>(lost);
  out["messages"] = std::move(messages);
  return json_response(out);
}

response started_trace(std::vector<node_body>& bodies, std::vector<std::string>& warnings) {
  if (bodies.empty()) return error_response(503, "the trace did not start: " + warnings.front());
  auto out = merged_trace(bodies, warnings);
  out.status = 201;
  return out;
}

response conflict_of_traces(std::vector<node_body>& bodies, std::vector<std::string>& warnings) {
  warnings.clear();
  for (const auto& [node, body] : bodies) {
    if (text_of_field(body, "state") == "watching")
      return error_response(409, "another trace is still running on " + in_quotes(node) + ": stop it first");
  }
  return done();
}

}  // namespace

void list_merged_events(const call& asked, const responder& answer) {
  merge_if_asked<list_events>(asked, event_merger(asked), answer);
}

void list_merged_actor_events(const call& asked, const responder& answer) {
  merge_if_asked<list_actor_events>(asked, event_merger(asked), answer);
}

void show_merged_health_history(const call& asked, const responder& answer) {
  const auto step = health_step_in(asked.request.query);
  if (!step) return answer(error_response(step.error()));
  if (*step == 0) return merge_if_asked<show_health_history>(asked, merged_health_history, answer);
  const auto merge = [step_ms = *step](std::vector<node_body>& bodies, std::vector<std::string>&) {
    std::vector<json::value> nodes;
    nodes.reserve(bodies.size());
    for (auto& one : bodies) nodes.push_back(std::move(one.body));
    return json_response(health_in_steps(nodes, step_ms));
  };
  merge_if_asked<show_health_history>(asked, merge, answer);
}

void show_merged_health_now(const call& asked, const responder& answer) {
  const auto merge = [](std::vector<node_body>& bodies, std::vector<std::string>&) {
    json::array all;
    for (auto& [node, body] : bodies) {
      if (!body.is_object()) continue;
      body.get_object()["node"] = text_of(node);
      all.push_back(std::move(body));
    }
    return json_response(all);
  };
  merge_if_asked<show_health_now>(asked, merge, answer);
}

void show_merged_trace(const call& asked, const responder& answer) {
  merge_if_asked<show_trace>(asked, merged_trace, answer);
}

void start_merged_trace(const call& asked, const responder& answer) {
  const auto start = [](const call& same, const responder& told) {
    merge_if_asked<start_trace>(same, started_trace, told);
  };
  const auto node = parameter_in(asked.request.query, "node");
  if (!node || is_for_one_part(asked.request)) return start(asked, answer);
  auto check = asked.request;
  check.method = "GET";
  check.query = "stations=none&node=" + percent_encoded(*node);
  check.body.clear();
  merge_if_asked<show_trace>(with_request(asked, check), conflict_of_traces,
                             [go_on = postponed(start, asked), answer](response told) {
                               if (told.status != 204) return answer(std::move(told));
                               go_on(answer);
                             });
}

void stop_merged_trace(const call& asked, const responder& answer) {
  const auto merge = [](std::vector<node_body>& bodies, std::vector<std::string>& warnings) {
    return bodies.empty() ? error_response(503, "the trace was not stopped: " + warnings.front()) : done();
  };
  merge_if_asked<stop_trace>(asked, merge, answer);
}

}  // namespace posthorn::http
