#include "management/api/durable/durable_overview.hpp"

#include "access/split_plan.hpp"
#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "management/api/cluster/shards.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/durable/actor_request.hpp"
#include "management/api/durable/durable_json.hpp"
#include "management/api/durable/leader_parts.hpp"
#include "management/views/cluster_view.hpp"

#include <map>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

json::object count_as_json(const actor_count& counted) {
  return {{"count", counted.count}, {"exact", counted.is_exact}};
}

// --- actors -------------------------------------------------------------------------------------------------------

result<durable_range> led_range_of(const call& asked) {
  auto given = query_for_leaders(asked);
  const auto index = given.text("index"), value = given.text("value");
  auto which = durable_range_in(given);
  if (!which) return which;
  if (index.has_value() != value.has_value() ||
      (index && (index->empty() || which->prefix.find('/') == std::string::npos)))
    return refused("a search needs a kind, an index and a value: ?prefix=booking/&index=step&value=charging");
  if (index && which->first != durable_range::figure::none)
    return refused("a search by index is sorted by name: leave out 'first'");
  which->is_led_only = true;
  which->index = index.value_or("");
  which->value = value.value_or("");
  return which;
}

json::object run_summary_as_json(const run_summary& run, bool may_read) {
  json::object out;
  out["state"] = text_of(run.state);
  out["started_at"] = run.started_at;
  out["ended_at"] = run.ended_at == 0 ? json::value(nullptr) : json::value(run.ended_at);
  out["step_count"] = run.step_count;
  out["retries"] = run.retries;
  out["failure"] =
      may_read && !run.failure.empty() ? json::value(text_of(run.failure)) : json::value(nullptr);
  return out;
}

void list_own_actors(const call& asked, const responder& answer) {
  const auto which = led_range_of(asked);
  if (!which) return answer(error_response(which.error()));
  const auto make = [range = *which, node = asked.node.broker.node_name(), who = asked.who,
                     permissions =
                         vhost_access{asked.permissions("/")}](durable_view& actors) -> result<json::object> {
    const auto found = actors.list_actors(range);
    if (!found) return found.error();
    json::array rows;
    for (const auto& actor : found->actors) {
      auto row = durable_as_json(actor);
      row["node"] = text_of(node);
      if (actor.run)
        row["run"] =
            run_summary_as_json(*actor.run, who->may_administer() || !permissions.read_queue(actor.name));
      rows.push_back(std::move(row));
    }
    json::object out;
    out["actors"] = std::move(rows);
    out["next"] = text_of(found->next);
    return out;
  };
  answer_as_leader(asked, answer, make);
}

// --- shards -------------------------------------------------------------------------------------------------------

// The records belong to `access`.
std::vector<const group_record*> groups_of_actors(const access_registry& access,
                                                  const std::optional<std::string>& name) {
  if (name) return groups_named(access, *name);
  std::vector<const group_record*> out;
  for (const auto& group : access.groups()) {
    if (!group->kinds.empty()) out.push_back(group.get());
  }
  return out;
}

void list_own_shards(const call& asked, const responder& answer) {
  std::vector<std::uint64_t> ids;
  for (const auto* group : groups_of_actors(*asked.access, query_for_leaders(asked).text("name")))
    ids.push_back(group->id.value);
  const auto make = [ids,
                     node = asked.node.broker.node_name()](durable_view& actors) -> result<json::object> {
    json::object out;
    auto& shards = out["shards"].emplace_object();
    for (const auto& load : actors.load_of(ids)) {
      auto& one = shards[std::to_string(load.group)].emplace_object();
      one["leader"] = text_of(node);
      one["turns"] = load.turns;
      one["actors"] = count_as_json(load.actors);
    }
    return out;
  };
  answer_as_leader(asked, answer, make);
}

json::object joined_shard_load(const std::vector<const group_record*>& groups, const pages_of_nodes& pages) {
  json::array shards;
  for (const auto* group : groups) {
    const auto id = std::to_string(group->id.value);
    const json::value none;
    const auto* load = &none;
    for (const auto& [node, page] : pages) {
      const auto& found = part(part(page, "shards"), id);
      if (found.is_object()) load = &found;
    }
    json::object one;
    one["id"] = group->id.value;
    one["name"] = text_of(name_of_actors(*group));
    one["share"] = share_of(*group);
    for (const auto* field : {"leader", "turns", "actors"}) one[field] = part(*load, field);
    shards.push_back(std::move(one));
  }
  json::object out;
  out["shards"] = std::move(shards);
  return out;
}

// --- workflows ----------------------------------------------------------------------------------------------------

void list_own_workflows(const call& asked, const responder& answer) {
  const auto make = [node = asked.node.broker.node_name()](durable_view& actors) -> result<json::object> {
    json::object out;
    auto& workflows = out["workflows"].emplace_array();
    for (const auto& workflow : actors.list_workflows()) {
      json::object one;
      one["name"] = text_of(workflow.name);
      auto& runs = one["runs"].emplace_object();
      for (const auto& [state, counted] : workflow.runs) runs[state] = count_as_json(counted);
      auto& stopped = one["stopped"].emplace_array();
      for (const auto& run : workflow.stopped) {
        stopped.push_back(json::object{{"name", text_of(run.name)},
                                       {"reason", text_of(run.reason)},
                                       {"since", run.since},
                                       {"node", text_of(node)}});
      }
      workflows.push_back(std::move(one));
    }
    return out;
  };
  answer_as_leader(asked, answer, make);
}

json::object joined_workflows(const leader_parts& parts) {
  struct totals {
    std::map<std::string, actor_count> runs;
    std::map<std::string, json::value> stopped;
  };
  std::map<std::string, totals> by_name;
  for (const auto& [node, page] : parts.pages) {
    for (const auto& workflow : items_at(page, "workflows")) {
      auto& sum = by_name[text_at(workflow, "name")];
      for (const auto& run : items_at(workflow, "stopped")) sum.stopped.emplace(text_at(run, "name"), run);
      const auto* const runs = part(workflow, "runs").if_object();
      if (runs == nullptr) continue;
      for (const auto& state : *runs) {
        auto& counted = sum.runs[std::string{state.key()}];
        counted.count += number_at(state.value(), "count");
        counted.is_exact = counted.is_exact && part(state.value(), "exact") == json::value(true);
      }
    }
  }
  json::array workflows;
  for (const auto& [name, sum] : by_name) {
    const bool is_covered = parts.covers(name + '/');
    json::object one;
    one["name"] = text_of(name);
    auto& runs = one["runs"].emplace_object();
    for (const auto& [state, counted] : sum.runs)
      runs[state] = count_as_json({counted.count, counted.is_exact && is_covered});
    auto& stopped = one["stopped"].emplace_array();
    for (const auto& entry : sum.stopped) {
      if (stopped.size() < workflow_summary::stopped_max) stopped.push_back(entry.second);
    }
    workflows.push_back(std::move(one));
  }
  json::object out;
  out["workflows"] = std::move(workflows);
  return out;
}

response list_own_attempts(const call& asked) {
  if (asked.node.durable == nullptr) return nothing_here(asked);
  json::object out;
  auto& attempts = out["attempts"].emplace_array();
  for (const auto& one : asked.node.durable->list_attempts(actor_in_path(asked))) {
    attempts.push_back(json::object{{"execution", text_of(one.execution)},
                                    {"step", one.step},
                                    {"failed", one.count},
                                    {"at", one.at},
                                    {"reason", text_of(one.reason)}});
  }
  return json_response(out);
}

// After a change of the receiver's leader, two nodes know the same step. The later failure counts.
json::object joined_attempts(const leader_parts& parts) {
  std::map<std::pair<std::string, std::uint64_t>, json::value> latest;
  for (const auto& [node, page] : parts.pages) {
    for (const auto& one : items_at(page, "attempts")) {
      auto& known = latest[{text_at(one, "execution"), number_at(one, "step")}];
      if (number_at(one, "at") >= number_at(known, "at")) known = one;
    }
  }
  json::object out;
  auto& attempts = out["attempts"].emplace_array();
  for (const auto& entry : latest) attempts.push_back(entry.second);
  return out;
}

}  // namespace

void list_led_actors(const call& asked, const responder& answer) {
  const auto which = led_range_of(asked);
  if (!which) return answer(error_response(which.error()));
  const auto join = [range = *which,
                     first = query_for_leaders(asked).text("first").value_or("")](const leader_parts& parts) {
    auto out = joined_actor_pages(parts.pages, range.count_max, first,
                                  [](const std::string&) { return std::optional<node_number>{}; });
    out["complete"] = parts.covers(range.prefix);
    return out;
  };
  merge_from_leaders(list_own_actors, asked, join, answer);
}

void list_shard_load(const call& asked, const responder& answer) {
  auto given = query_for_leaders(asked);
  const auto name = given.text("name");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (if_member(asked.node.cluster) == nullptr) return answer(no_shards_alone());
  if (name && groups_named(*asked.access, *name).empty()) return answer(no_such_actors(*name));
  const auto join = [name, access = asked.access](const leader_parts& parts) {
    return joined_shard_load(groups_of_actors(*access, name), parts.pages);
  };
  merge_from_leaders(list_own_shards, asked, join, answer);
}

json::object activities_as_json(const node_parts& node) {
  json::object out;
  const auto access = node.administration.access();
  if (node.durable == nullptr || !access) return out;
  for (const auto& name : node.durable->list_activities()) out[name].emplace_object();
  // The cluster metadata also has the activities that this node's program lacks.
  for (const auto& group : access->groups()) {
    for (const auto& [kind, key] : group->keys) {
      if (key.from == shard_key::part::position) out[kind].emplace_object();
    }
  }
  for (auto& activity : out) {
    const auto* const placed = access->placement_of(activity.key());
    if (placed == nullptr || placed->groups.size() < 2) continue;
    for (const auto& [first, group] : placed->groups)
      activity.value().get_object()[std::to_string(first)] = group.value;
  }
  return out;
}

response list_activities(const call& asked) { return json_response(activities_as_json(asked.node)); }

void list_workflows(const call& asked, const responder& answer) {
  if (const auto wrong = query_for_leaders(asked).fault()) return answer(error_response(*wrong));
  merge_from_leaders(list_own_workflows, asked, joined_workflows, answer);
}

void list_step_attempts(const call& asked, const responder& answer) {
  if (auto no = refusal_to_see(asked, "/", actor_in_path(asked))) return answer(std::move(*no));
  if (const auto wrong = query_for_leaders(asked).fault()) return answer(error_response(*wrong));
  merge_from_leaders(list_own_attempts, asked, joined_attempts, answer);
}

}  // namespace posthorn::http
