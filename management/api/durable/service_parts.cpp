#include "management/api/durable/service_parts.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/durable/leader_parts.hpp"

#include <array>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

json::object worker_as_json(const workers::worker_report& worker, std::string_view node) {
  constexpr std::array lanes{"turns", "queries", "steps"};
  json::object open, credit;
  for (std::size_t index = 0; index < lanes.size(); ++index) {
    const auto& limit = worker.info.credit[index];
    open[lanes[index]] = worker.open[index];
    credit[lanes[index]] = {{"tasks", limit.tasks}, {"bytes", limit.bytes}};
  }
  return {{"id", std::to_string(worker.id)},
          {"name", text_of(worker.info.name)},
          {"service", text_of(worker.info.manifest->service)},
          {"release", text_of(worker.info.manifest->release)},
          {"node", text_of(node)},
          {"sdk", text_of(worker.info.sdk)},
          {"user", text_of(worker.info.user)},
          {"address", text_of(worker.info.address)},
          {"connected_at", worker.connected_at},
          {"state", worker.is_draining ? "draining" : "serving"},
          {"open", std::move(open)},
          {"credit", std::move(credit)},
          {"idle_ms", worker.idle_for},
          {"tasks_ended", worker.ended}};
}

json::object workers_and_programs(const workers::worker_hub& hub, const durable_view& actors,
                                  std::string_view node) {
  json::array workers, backlog, kinds;
  for (const auto& one : hub.workers()) workers.push_back(worker_as_json(one, node));
  for (const auto& one : hub.backlog()) {
    backlog.push_back(json::object{
        {"service", text_of(one.service)}, {"release", text_of(one.release)}, {"tasks", one.tasks}});
  }
  for (const auto& one : actors.list_program_kinds()) {
    kinds.push_back(json::object{{"name", text_of(one.name)},
                                 {"service", text_of(one.service)},
                                 {"node", text_of(node)},
                                 {"release", one.release},
                                 {"shards_led", one.shards_led}});
  }
  return {
      {"workers", std::move(workers)}, {"backlog", std::move(backlog)}, {"program_kinds", std::move(kinds)}};
}

json::array own_open_runs(durable_view& actors, const stored_service& service) {
  json::array out;
  for (const auto& [kind, counted] : actors.count_open_runs(workflows_of(service))) {
    json::object one{{"kind", text_of(kind)}, {"age_ms", counted.age}};
    auto& groups = one["groups"].emplace_array();
    for (const auto id : counted.groups) groups.push_back(json::object{{"id", std::to_string(id)}});
    auto& releases = one["by_release"].emplace_object();
    for (const auto& [release, count] : counted.by_release) releases[release] = count;
    out.push_back(std::move(one));
  }
  return out;
}

void own_service_part(const call& asked, const responder& answer) {
  const auto hub = asked.node.durable == nullptr ? nullptr : asked.node.durable->hub();
  if (!hub) return answer(nothing_here(asked));
  const std::string node{asked.node.broker.node_name()};
  if (asked.find("service") == nullptr)
    return answer(json_response(workers_and_programs(*hub, *asked.node.durable, node)));
  const auto make = [hub, node, name = asked["service"], access = asked.access, who = asked.who,
                     permissions =
                         vhost_access{asked.permissions("/")}](durable_view& actors) -> result<json::object> {
    const auto* const stored = access->find_service(name);
    // The workers come second, so that they show each task that ran during the count.
    auto runs = stored != nullptr ? own_open_runs(actors, *stored) : json::array{};
    auto out = workers_and_programs(*hub, actors, node);
    out["open_runs"] = std::move(runs);
    if (stored != nullptr) out["current"] = text_of(stored->current);
    auto kinds = stored != nullptr ? stored->kinds() : std::set<std::string>{};
    for (const auto& one : actors.list_program_kinds()) {
      if (one.service == name) kinds.insert(one.name);
    }
    auto& failing = out["failing"].emplace_array();
    for (const auto& one : actors.list_failures(kinds)) {
      const bool may_read = who->may_administer() || !permissions.read_queue(one.actor);
      // The other reasons are listed as problems, which need no permission on the actor.
      if (!may_read && one.state == "step_failed") continue;
      auto row = failure_as_json(one, may_read);
      row["count"] = one.actor_count;
      failing.push_back(std::move(row));
    }
    return out;
  };
  answer_as_leader(asked, answer, make);
}

void add_service_part(service_parts& to, const json::value& page) {
  const auto append = [&page](json::array& rows, std::string_view field) {
    for (const auto& one : items_at(page, field)) rows.push_back(one);
  };
  append(to.workers, "workers");
  append(to.backlog, "backlog");
  append(to.program_kinds, "program_kinds");
  append(to.open_runs, "open_runs");
  append(to.failing, "failing");
  to.current_releases.insert(text_at(page, "current"));
}

}  // namespace

void answer_with_service_parts(const call& asked, const responder& answer,
                               std::function<response(const service_parts&)> make) {
  const bool is_of_one_node = if_member(asked.node.cluster) != nullptr &&
                              given_values::in_query(asked.request).text("node").value_or("*") != "*";
  const auto join = [is_of_one_node, make = std::move(make)](const std::vector<part_of_answer>& parts) {
    service_parts all;
    if (is_of_one_node) all.gap = "only one node was asked";
    std::vector<std::string> missing;
    for (const auto& [from, told] : parts) {
      const auto node = "the node " + in_quotes(from.name);
      // A member without durable actors responds with 404.
      if (!told || (told->status != 200 && told->status != 404)) {
        missing.push_back(told ? node + " says " + told->body : told.error().text);
        all.gap = node + " does not answer";
        continue;
      }
      const auto page = parse_json(told->body).value;
      add_service_part(all, page);
      if (!part(page, "program_kinds").is_array()) all.gap = node + " is starting";
    }
    all.has_silent_node = !missing.empty();
    auto out = make(all);
    add_warnings(out, missing);
    return out;
  };
  merge_from_nodes(own_service_part, asked, join, answer);
}

std::set<std::string> workflows_of(const stored_service& service) {
  std::set<std::string> out;
  for (const auto& release : service.releases) {
    for (const auto& kind : release.manifest->kinds) {
      if (kind.is_workflow) out.insert(kind.name);
    }
  }
  return out;
}

json::object failure_as_json(const actor_failure& failure, bool with_stack) {
  return {{"name", text_of(failure.actor)},
          {"state", failure.state},
          {"reason", text_of(with_stack ? failure.reason + failure.stack : failure.reason)},
          {"since", failure.since}};
}

}  // namespace posthorn::http
