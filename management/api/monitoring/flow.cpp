#include "management/api/monitoring/flow.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/topics/group_lag.hpp"
#include "management/views/flow_graph.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// --- JSON ---------------------------------------------------------------------------------------------------------

std::optional<flow_role> flow_role_named(std::string_view name) {
  const auto found = std::find(flow_role_names.begin(), flow_role_names.end(), name);
  if (found == flow_role_names.end()) return std::nullopt;
  return static_cast<flow_role>(found - flow_role_names.begin());
}

json::string flow_json(flow_role role) { return text_of(flow_role_names[static_cast<std::size_t>(role)]); }

double flow_rounded(double rate) { return std::round(rate * 1000) / 1000 + 0.0; }

bool flow_flag_in(const json::value& from, std::string_view key) {
  return part(from, key) == json::value(true);
}

// Returns 0 unless the list has a whole number of at most `max` at this index.
std::size_t flow_number_in(const json::array& list, std::size_t index, std::size_t max) {
  const auto* const number = index < list.size() ? list[index].if_int64() : nullptr;
  return number != nullptr && std::cmp_less_equal(*number, max) && *number > 0
             ? static_cast<std::size_t>(*number)
             : 0;
}

json::object flow_json(const flow_key& key) {
  json::object out;
  out["role"] = flow_json(key.role);
  if (!key.name.empty()) {
    out["vhost"] = text_of(key.vhost);
    out["name"] = text_of(key.name);
  }
  if (!key.pattern.empty()) out["pattern"] = text_of(key.pattern);
  return out;
}

flow_key flow_key_in(const json::value& from) {
  return {flow_role_named(text_at(from, "role")).value_or(flow_role::queue), text_at(from, "vhost"),
          text_at(from, "name"), text_at(from, "pattern")};
}

void add_role_fields(const flow_box& box, json::object& out) {
  const auto role = box.key.role;
  if (role == flow_role::queue || role == flow_role::consumer_group) out["consumers"] = box.consumers;
  if (role == flow_role::consumer_group) out["lag_ms"] = box.lag_ms;
  if (role == flow_role::actor) out["failures"] = flow_rounded(box.failures);
  if (role == flow_role::worker) {
    out["processes"] = box.processes;
    out["processes_down"] = box.processes_down;
  }
  if (box.lacks_worker) out["no_worker"] = true;
  if (!box.service.empty() && !box.key.name.empty()) out["service"] = text_of(box.service);
}

json::object flow_json(const flow_graph& graph) {
  json::array boxes, edges;
  for (const auto& box : graph.boxes) {
    auto out = flow_json(box.key);
    out["count"] = box.count;
    out["waiting"] = box.waiting;
    out["growth"] = flow_rounded(box.growth);
    add_role_fields(box, out);
    if (box.is_activity) out["activity"] = true;
    if (box.is_stream) out["stream"] = true;
    boxes.emplace_back(std::move(out));
  }
  for (const auto& link : graph.links)
    edges.emplace_back(json::object{{"from", link.from}, {"to", link.to}, {"rate", flow_rounded(link.rate)}});
  return {{"boxes", std::move(boxes)}, {"edges", std::move(edges)}};
}

flow_graph flow_graph_in(const json::value& from) {
  flow_graph out;
  for (const auto& box : items_at(from, "boxes")) {
    out.boxes.push_back({flow_key_in(box), number_at(box, "count"), number_at(box, "waiting"),
                         number_at(box, "consumers"), decimal_at(box, "growth").value_or(0),
                         decimal_at(box, "failures").value_or(0), flow_flag_in(box, "activity"),
                         flow_flag_in(box, "stream"), flow_flag_in(box, "no_worker"),
                         number_at(box, "lag_ms"), number_at(box, "processes"),
                         number_at(box, "processes_down"), text_at(box, "service")});
  }
  for (const auto& edge : items_at(from, "edges")) {
    const flow_link link{static_cast<std::size_t>(number_at(edge, "from")),
                         static_cast<std::size_t>(number_at(edge, "to")),
                         decimal_at(edge, "rate").value_or(0)};
    if (std::max(link.from, link.to) < out.boxes.size()) out.links.push_back(link);
  }
  return out;
}

json::object flow_json(const flow_outline& outline) {
  json::array patterns, candidates;
  for (const auto& of_role : outline.patterns) {
    for (const auto count : of_role) patterns.emplace_back(count);
  }
  for (const auto& one : outline.candidates) {
    auto out = flow_json(one.key);
    out["waiting"] = one.waiting;
    out["rate"] = flow_rounded(one.rate);
    candidates.emplace_back(std::move(out));
  }
  return {{"patterns", std::move(patterns)}, {"candidates", std::move(candidates)}};
}

flow_outline flow_outline_in(const json::value& from) {
  flow_outline out;
  std::size_t at = 0;
  for (auto& of_role : out.patterns) {
    for (auto& count : of_role) count = flow_number_in(items_at(from, "patterns"), at++, UINT32_MAX);
  }
  for (const auto& one : items_at(from, "candidates"))
    out.candidates.push_back(
        {flow_key_in(one), number_at(one, "waiting"), decimal_at(one, "rate").value_or(0)});
  return out;
}

json::object flow_json(const flow_plan& plan) {
  json::array levels, alone;
  for (const auto level : plan.levels) levels.emplace_back(static_cast<int>(level));
  for (const auto& key : plan.alone) alone.emplace_back(flow_json(key));
  json::object out{
      {"name", text_of(plan.filter.name)}, {"levels", std::move(levels)}, {"alone", std::move(alone)}};
  out["all_roles"] = plan.has_all_roles;
  if (plan.filter.role) out["role"] = flow_json(*plan.filter.role);
  return out;
}

flow_plan flow_plan_in(const json::value& from) {
  flow_plan out{.filter = {flow_role_named(text_at(from, "role")), text_at(from, "name")}};
  out.has_all_roles = flow_flag_in(from, "all_roles");
  for (std::size_t role = 0; role < out.levels.size(); ++role) {
    constexpr auto level_max = static_cast<std::size_t>(flow_level::all);
    out.levels[role] = static_cast<flow_level>(flow_number_in(items_at(from, "levels"), role, level_max));
  }
  for (const auto& key : items_at(from, "alone")) {
    if (out.alone.size() < flow_groups_max) out.alone.insert(flow_key_in(key));
  }
  return out;
}

// --- the part of one node -----------------------------------------------------------------------------------------

response flow_step(flow_sample* sample, bool is_outline, const std::string& body) {
  constexpr std::size_t answers_max = 16, body_size_max = 64 << 10;
  if (sample == nullptr) return error_response(503, "the node is starting");
  if (body.size() > body_size_max) return error_response(400, "the plan is larger than 64 KiB");
  const auto given = json_value(body);
  if (!given) return error_response(given.error());
  const auto key = (is_outline ? "outline" : "group") + body;
  response out;
  {
    const std::lock_guard guard{sample->mutex};
    if (const auto known = sample->answers.find(key); known != sample->answers.end())
      out.body = known->second;
  }
  if (!out.body.empty()) return out;
  const auto plan = flow_plan_in(*given);
  const auto graph = with_roles(sample->graph, plan.has_all_roles);
  auto made = is_outline ? flow_json(outline_of(graph, plan.filter)) : flow_json(grouped(graph, plan));
  // A node of 0.5.0 drops a part without this field.
  made["roles"] = flow_role_names.size();
  made["starting"] = sample->is_starting;
  made["incomplete"] = sample->is_incomplete;
  made["refresh_ms"] = sample->refresh_ms;
  out.body = json_text(made);
  const std::lock_guard guard{sample->mutex};
  if (sample->answers.size() < answers_max) sample->answers.emplace(key, out.body);
  return out;
}

void show_flow_step(const call& asked, const responder& answer) {
  auto* const view = asked.node.topology;
  if (view == nullptr) return answer(flow_step(nullptr, false, ""));
  const bool is_outline = given_values::in_query(asked.request).text("step") == "outline";
  if (const auto sample = view->recent_flow()) {
    refresh_group_progress(asked, sample->groups);
    return answer(flow_step(sample.get(), is_outline, asked.request.body));
  }
  // The clients are reported on an I/O thread, which has no time for the rest.
  auto go_on = [view, is_outline, body = asked.request.body, later = asked.later,
                answer](std::vector<client_report> clients) {
    (*later)([view, is_outline, body, answer, all = std::move(clients)] {
      answer(flow_step(view->sample_flow(all).get(), is_outline, body));
    });
  };
  if (asked.node.clients == nullptr) return go_on({});
  asked.node.clients->list_own_clients(std::move(go_on));
}

// --- the whole map ------------------------------------------------------------------------------------------------

// The state of one request between its two steps.
struct flow_survey {
  std::vector<member_summary> nodes;  // those that have responded so far
  flow_plan plan;
  std::vector<std::string> notes;

  // Returns the bodies of the responses, and drops the other nodes with a note.
  std::vector<json::value> take(const std::vector<part_of_answer>& parts) {
    std::vector<json::value> out;
    nodes.clear();
    for (const auto& [from, told] : parts) {
      if (told && told->status == 200) {
        if (auto body = json_value(told->body)) {
          out.push_back(std::move(*body));
          nodes.push_back(from);
          continue;
        }
      }
      notes.push_back("node " + in_quotes(from.name) + (from.is_running ? " does not respond" : " is down") +
                      ": its queues, actors and clients are missing");
    }
    return out;
  }

  void ask(const call& asked, std::string_view step, answer_joiner join, const responder& answer) const {
    auto whole = asked.request;
    whole.method = "GET";
    whole.query = "local=1&step=" + std::string{step};
    whole.body = json_text(flow_json(plan));
    if (nodes.empty()) return answer(join({}));
    run_on_each(nodes, show_flow_step, asked, whole, std::move(join), answer);
  }

  void make_plan(const std::vector<part_of_answer>& parts) {
    std::vector<flow_outline> outlines;
    for (const auto& body : take(parts)) outlines.push_back(flow_outline_in(body));
    const bool has_all_roles = plan.has_all_roles;
    plan = plan_of(outlines, plan.filter);
    plan.has_all_roles = has_all_roles;
  }

  response make_map(const std::vector<part_of_answer>& parts) {
    std::vector<flow_graph> graphs;
    bool is_starting = false;
    std::uint64_t refresh_ms = 2000;
    for (const auto& body : take(parts)) {
      is_starting = is_starting || flow_flag_in(body, "starting");
      refresh_ms = std::max(refresh_ms, number_at(body, "refresh_ms"));
      if (flow_flag_in(body, "incomplete")) {
        notes.push_back("node " + in_quotes(nodes[graphs.size()].name) + " has traffic on more than " +
                        std::to_string(flow_meter::edges_max) + " edges: some rates are too low");
      }
      graphs.push_back(flow_graph_in(body));
    }
    auto map = flow_json(merged(graphs, plan));
    map["starting"] = is_starting;
    map["refresh_ms"] = is_starting ? std::uint64_t{1000} : refresh_ms;
    map["notes"] = list_of(notes);
    auto out = json_response(map);
    add_warnings(out, notes);
    return out;
  }
};

std::vector<member_summary> flow_nodes(const call& asked) {
  if (const auto* const cluster = if_member(asked.node.cluster)) return cluster->summary().members;
  return {{.name = asked.node.broker.node_name(), .is_self = true, .is_running = true}};
}

}  // namespace

void show_flow(const call& asked, const responder& answer) {
  auto given = given_values::in_query(asked.request);
  const auto only = given.text("node"), role = given.text("role"), name = given.text("name");
  const auto step = given.text("step"), roles = given.text("roles");
  (void)given.text("local");  // lets a node accept the request from another
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (step && *step != "outline" && *step != "group")
    return answer(error_response(400, "step must be outline or group, and is only for other nodes"));
  if (step) return show_flow_step(asked, answer);
  if (roles && *roles != "all") return answer(error_response(400, "roles must be all"));
  if (role && !flow_role_named(*role))
    return answer(error_response(
        400, "role must be publisher, actor, exchange, queue, consumer, topic, consumer_group or worker"));

  const auto survey = std::make_shared<flow_survey>();
  survey->plan.filter = {flow_role_named(role.value_or("")), name.value_or("")};
  survey->plan.has_all_roles = roles || survey->plan.filter.role > flow_role::consumer;
  survey->nodes = flow_nodes(asked);
  if (only && *only != "*")
    std::erase_if(survey->nodes, [&only](const member_summary& one) { return one.name != *only; });
  if (survey->nodes.empty())
    return answer(error_response(404, "there is no node " + in_quotes(only.value_or(""))));

  const auto group = postponed(
      [survey](const call& again, const responder& to) {
        survey->ask(
            again, "group", [survey](const auto& parts) { return survey->make_map(parts); }, to);
      },
      asked);
  const auto plan = [survey](const std::vector<part_of_answer>& parts) {
    survey->make_plan(parts);
    return response{};
  };
  survey->ask(asked, "outline", plan, [group, answer](const response&) { group(answer); });
}

}  // namespace posthorn::http
