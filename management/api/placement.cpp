#include "management/api/placement.hpp"

#include "access/directory_admin.hpp"
#include "access/group_record.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "management/api/cluster/groups.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/cluster/shard_lists.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/durable/openapi.hpp"
#include "management/api/topics/topic_job.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// The order for a group's leader is repeated with this pause, and so long. The command line waits 30 s for an answer.
constexpr std::chrono::milliseconds repeat_pause{500}, repeat_time_max{15'000};
// A request for actors waits so long for an election, as after a service's first deploy.
constexpr std::chrono::milliseconds election_poll_interval{100}, election_time_max{5000};

// The pause begins on the server's threads, which no longer run once it has stopped.
template <class Handler>
std::function<void(responder)> after_pause(std::chrono::milliseconds pause, Handler run, const call& asked) {
  return postponed(
      [pause, again = postponed(std::move(run), asked)](const call& same, const responder& told) {
        same.node.cluster->after(pause, [again, told] { again(told); });
      },
      asked);
}

void run_after_survey(cluster_view& cluster, const route& line, const call& asked, const responder& answer) {
  cluster.survey([&cluster, run = postponed(line.run, asked), answer] {
    std::vector<std::string> missing;
    for (const auto& one : cluster.summary().members) {
      if (one.report) continue;
      missing.push_back("the node " + in_quotes(one.name) +
                        (one.is_running ? " does not answer" : " is down"));
    }
    run([answer, missing = std::move(missing)](response told) {
      add_warnings(told, missing);
      answer(std::move(told));
    });
  });
}

// --- one node -----------------------------------------------------------------------------------------------------

using found_home = std::optional<node_number>;

found_home node_running(const call& asked, const queue_definition& mailbox) {
  if (mailbox.group == group_id{}) return home_of(mailbox.id);
  const auto now = asked.node.cluster->summary();
  const auto* const group = now.find(mailbox.group);
  return group != nullptr ? group->home() : std::nullopt;
}

found_home home_of_queue(const call& asked, const std::string& vhost, const std::string& name) {
  const auto where = find_topology(asked, vhost);
  const auto* const queue = where ? where->find_queue(name) : nullptr;
  if (queue == nullptr || (*queue)->of_actor)
    return vhost == "/" ? asked.node.cluster->home_of_actor(name) : std::nullopt;
  return node_running(asked, **queue);
}

found_home home_of_exchange(const call& asked, const std::string& vhost, const std::string& name) {
  const auto where = find_topology(asked, vhost);
  const auto* const exchange = where ? where->find_exchange(name) : nullptr;
  if (exchange == nullptr || !exchange->own_mailbox) return std::nullopt;
  return node_running(asked, *exchange->own_mailbox);
}

found_home home_of_consumer_group(const call& asked, const std::string& name) {
  const auto where = topics_of(asked) == nullptr ? nullptr : find_topology(asked, asked["vhost"]);
  const auto coordinator = where ? topics_of(asked)->coordinator_of(*where, name) : nullptr;
  return coordinator ? node_running(asked, *coordinator) : std::nullopt;
}

// The path is that of an actor in the tree: "/vhosts/%2F/queues/orders", "/actors/order/7".
found_home home_of_path(const call& asked, const std::string& path) {
  const auto parts = path_segments(path).value_or(std::vector<std::string>{});
  if (parts.size() == 3 && parts[0] == "actors")
    return asked.node.cluster->home_of_actor(parts[1] + '/' + parts[2]);
  if (parts.size() != 4 || parts[0] != "vhosts") return std::nullopt;
  // This node's outbox for another node's queue has the path of that queue.
  for (const auto& one : asked.node.broker.list_actor_problems()) {
    if (one.code == "given_up" && one.path == path) return std::nullopt;
  }
  return (parts[2] == "queues" ? home_of_queue : home_of_exchange)(asked, parts[1], parts[3]);
}

std::optional<std::string> text_in_body(const call& asked, std::string_view key) {
  const auto fields = json_body(asked.request);
  return fields ? text_in(*fields, key) : std::nullopt;
}

// Nothing: the call names nothing that is there, which this node can say as well as any.
found_home home_named_by(const call& asked) {
  for (const auto* name : {asked.find("queue"), asked.find("stream")}) {
    if (name != nullptr) return home_of_queue(asked, asked["vhost"], *name);
  }
  if (const auto* name = asked.find("exchange")) return home_of_exchange(asked, asked["vhost"], *name);
  if (const auto* name = asked.find("consumer_group")) return home_of_consumer_group(asked, *name);
  const auto& query = asked.request.query;
  if (const auto node = parameter_in(query, "node"); node && asked.request.path.starts_with("/api/actors")) {
    const auto now = asked.node.cluster->summary();
    const auto* const who = now.find(*node);
    return who == nullptr ? std::nullopt : found_home{who->number};
  }
  if (const auto path = parameter_in(query, "path")) return home_of_path(asked, *path);
  // All actors of a kind without shards have one home.
  if (const auto prefix = parameter_in(query, "prefix"))
    return asked.node.cluster->home_of_actor(*prefix + '0');
  const auto name = asked.request.is_read() ? parameter_in(query, "name") : text_in_body(asked, "name");
  return name ? asked.node.cluster->home_of_actor(*name) : std::nullopt;
}

void run_at(found_home home, const route& line, const call& asked, const responder& answer) {
  auto& cluster = *asked.node.cluster;
  if (!home || *home == cluster.self()) return line.run(asked, answer);
  // The home may itself wait for a third node.
  const auto within =
      line.where == answered::home_or_here ? 2 * cluster_view::list_time : cluster_view::order_time;
  pass_call(asked, *home, asked.request, within,
            [answer, here = line.where == answered::home_or_here ? postponed(line.run, asked)
                                                                 : nullptr](result<response> told) {
              if (told) return answer(std::move(*told));
              if (!here) return answer(error_response(503, told.error().text));
              here([answer, why = told.error().text](response own) {
                add_warnings(own, {why});
                answer(std::move(own));
              });
            });
}

// Returns the group that has no leader, in words. Otherwise it has run the request.
using try_at_leaders = std::optional<std::string> (*)(const route&, const call&, const responder&);

void run_when_elected(try_at_leaders attempt, const route& line,
                      std::chrono::steady_clock::time_point give_up_at, const call& asked,
                      const responder& answer) {
  const auto group = attempt(line, asked, answer);
  if (!group) return;
  // A deadline is counted by the leader, so waiting here would extend it.
  if (std::chrono::steady_clock::now() >= give_up_at || !asked.node.cluster->cut_off_because().empty() ||
      parameter_in(asked.request.query, "deadline"))
    return answer(
        error_response(503, *group + " has no leader: try again, or see `posthorn cluster status`"));
  const auto again = [attempt, &line, give_up_at](const call& same, const responder& told) {
    run_when_elected(attempt, line, give_up_at, same, told);
  };
  after_pause(election_poll_interval, again, asked)(answer);
}

std::optional<std::string> try_at_actor_leader(const route& line, const call& asked,
                                               const responder& answer) {
  const auto* const actors = asked.node.durable;
  const auto* const id = asked.find("id");
  const auto& kind = asked["kind"];
  if (actors == nullptr || !actors->knows(kind + "/0")) {
    line.run(asked, answer);
    return std::nullopt;
  }
  // Any node that has the kind can list its actors, or say why an id is invalid.
  const bool is_named = id != nullptr && actors->knows(kind + '/' + *id);
  const auto leader = asked.node.cluster->home_of_actor(kind + '/' + (is_named ? *id : "0"));
  if (!leader) return "the Raft group of " + in_quotes(is_named ? kind + '/' + *id : kind);
  run_at(leader, line, asked, answer);
  return std::nullopt;
}

// One slow sync or an election fails a hand-over. It does no harm to ask twice, so the operator need not.
void run_at_group_leader(const route& line, std::chrono::steady_clock::time_point give_up_at,
                         const call& asked, const responder& answer) {
  const auto group = group_named_by(asked);
  if (!group) return line.run(asked, answer);
  if (std::chrono::steady_clock::now() >= give_up_at || !can_hand_over_soon(*group, asked))
    return run_at(group->leader, line, asked, answer);
  const auto again_after_pause = after_pause(
      repeat_pause,
      [&line, give_up_at](const call& same, const responder& told) {
        run_at_group_leader(line, give_up_at, same, told);
      },
      asked);
  run_at(group->leader, line, asked, [again_after_pause, answer](response told) {
    if (told.status == 503) return again_after_pause(answer);
    answer(std::move(told));
  });
}

// RabbitMQ shows so little of a node that does not answer.
json::object silent_node_as_json(const member_summary& one) {
  json::object out;
  out["name"] = text_of(one.name);
  out["type"] = "disc";
  out["running"] = false;
  out["being_drained"] = one.is_drained;
  out["cluster_links"] = json::array{};
  return out;
}

void run_at_named_node(const route& line, const call& asked, const responder& answer) {
  const auto* const in_path = asked.find("node");
  const auto name = in_path != nullptr ? std::optional{*in_path} : text_in_body(asked, "node");
  if (!name) return line.run(asked, answer);
  const auto now = asked.node.cluster->summary();
  const auto* const who = now.find(*name);
  if (who == nullptr)
    return answer(error_response(in_path != nullptr ? 404 : 400, no_such_node(asked, *name)));
  if (!who->is_running && line.pattern == "/api/nodes/{node}")
    return answer(json_response(silent_node_as_json(*who)));
  run_at(who->number, line, asked, answer);
}

// --- all nodes ----------------------------------------------------------------------------------------------------

// Entries with names stand in their order; of the bin, the newest comes first.
bool is_listed_before(const json::object& a, const json::object& b) {
  const auto time = [](const json::object& entry) {
    const auto* const at = entry.if_contains("at");
    return at != nullptr && at->is_int64() ? at->get_int64() : 0;
  };
  return time(a) != time(b) ? time(a) > time(b) : text_in(a, "name") < text_in(b, "name");
}

response joined_lists(const route& line, const std::string& query, const std::vector<part_of_answer>& parts) {
  const bool is_of_nodes = line.pattern == "/api/nodes";
  std::vector<json::object> entries;
  std::vector<std::string> missing;
  for (const auto& [from, told] : parts) {
    if (from.is_self && told->status != 200) return *told;
    auto list = told ? parse_json(told->body).value : json::value(nullptr);
    if (!list.is_array()) {
      missing.push_back(told ? "the node " + in_quotes(from.name) + " says " + told->body
                             : told.error().text);
      if (is_of_nodes) entries.push_back(silent_node_as_json(from));
      continue;
    }
    for (auto& entry : list.get_array()) {
      if (!entry.is_object()) continue;
      entries.push_back(std::move(entry.get_object()));
      if (!is_of_nodes) entries.back()["node"] = text_of(from.name);
    }
  }
  std::stable_sort(entries.begin(), entries.end(), is_listed_before);
  if (line.pattern == "/api/actors/kinds") entries = joined_kinds(std::move(entries));
  auto out = object_list(query, entries);
  add_warnings(out, missing);
  return out;
}

response joined_openapi(const std::vector<part_of_answer>& parts) {
  std::optional<json::object> document;
  std::vector<std::string> missing;
  for (const auto& [from, told] : parts) {
    if (from.is_self && told->status != 200) return *told;
    const auto own = told && told->status == 200 ? parse_json(told->body).value : json::value(nullptr);
    if (!own.is_object()) {
      missing.push_back(told ? "the node " + in_quotes(from.name) + " says " + told->body
                             : told.error().text);
    } else if (document) {
      merge_openapi(*document, own);
    } else {
      document = own.get_object();
    }
  }
  auto out = document ? json_response(*document) : error_response(503, "no node has described its kinds");
  add_warnings(out, missing);
  return out;
}

// A failure counts before a success, and both before a node that has no such thing.
response weightiest_answer(const std::vector<part_of_answer>& parts) {
  const auto weight = [](const response& one) { return one.status == 404 ? 0 : one.status < 400 ? 1 : 2; };
  auto out = error_response(404, "nothing is here");
  std::vector<std::string> missing;
  std::string unanswered;
  for (const auto& [from, told] : parts) {
    if (told && weight(*told) >= weight(out)) out = *told;
    if (told) continue;
    missing.push_back(told.error().text);
    if (from.is_running) unanswered = missing.back();
  }
  if (out.status == 404 && !unanswered.empty()) return error_response(503, unanswered);
  add_warnings(out, missing);
  return out;
}

void run_on_all(cluster_view& cluster, const route& line, const call& asked, const responder& answer) {
  if (line.where != answered::joined)
    return run_on_each(cluster.summary().members, line.run, asked, asked.request, weightiest_answer, answer);
  // Lists are chosen from, sorted and paged when they are one.
  auto whole = asked.request;
  whole.query.clear();
  const auto join = [&line, query = asked.request.query](const auto& parts) {
    return joined_lists(line, query, parts);
  };
  run_on_each(cluster.summary().members, line.run, asked, whole, join, answer);
}

// --- the leaders of shards ----------------------------------------------------------------------------------------

// A page with a gap would look complete, so the request fails if any leader does.
response joined_pages(const cluster_view& cluster, const request& asked,
                      const std::vector<part_of_answer>& parts) {
  constexpr std::size_t count_default = 100;
  pages_of_nodes pages;
  for (const auto& [from, told] : parts) {
    if (!told) return error_response(503, told.error().text);
    if (told->status != 200) return *told;
    pages[from.number] = parse_json(told->body).value;
    if (pages[from.number].is_null())
      return error_response(503, "the node " + in_quotes(from.name) + " sent an invalid list");
  }
  auto given = given_values::in_query(asked);
  const auto count = given.number("count", 1, SIZE_MAX).value_or(count_default);
  if (pages.begin()->second.is_array()) return json_response(joined_actor_names(pages, count));
  return json_response(
      joined_actor_pages(pages, count, given.text("first").value_or(""),
                         [&cluster](const std::string& actor) { return cluster.home_of_actor(actor); }));
}

std::optional<std::string> try_at_shard_leaders(const route& line, const call& asked,
                                                const responder& answer) {
  auto& cluster = *asked.node.cluster;
  const auto prefix = parameter_in(asked.request.query, "prefix").value_or("");
  const auto is_selected = [&prefix](const std::string& kind) {
    return kind.starts_with(prefix) || prefix.starts_with(kind + '/');
  };
  auto now = cluster.summary();
  std::set<node_number> leaders;
  for (const auto& group : asked.access->groups()) {
    if (!group->is_shard() || std::none_of(group->kinds.begin(), group->kinds.end(), is_selected)) continue;
    const auto* const shard = now.find(group->id);
    if (shard == nullptr || now.find(shard->leader) == nullptr)
      return "a shard of " + in_quotes(group->service) + " (group " + std::to_string(group->id.value) + ')';
    leaders.insert(*shard->leader);
  }
  if (leaders.empty()) {
    run_at(home_named_by(asked), line, asked, answer);
    return std::nullopt;
  }
  std::erase_if(now.members, [&leaders](const auto& one) { return !leaders.contains(one.number); });
  const auto join = [&cluster, kept = asked.request](const auto& parts) {
    return joined_pages(cluster, kept, parts);
  };
  run_on_each(std::move(now.members), line.run, asked, asked.request, join, answer);
  return std::nullopt;
}

void run_at_leaders(try_at_leaders attempt, const route& line, const call& asked, const responder& answer) {
  run_when_elected(attempt, line, std::chrono::steady_clock::now() + election_time_max, asked, answer);
}

}  // namespace

void run_in_its_place(const route& line, const call& asked, const responder& answer) {
  auto* const cluster = if_member(asked.node.cluster);
  switch (cluster == nullptr ? answered::here : line.where) {
    case answered::here: return line.run(asked, answer);
    case answered::surveyed: return run_after_survey(*cluster, line, asked, answer);
    case answered::home:
    case answered::home_or_here: return run_at(home_named_by(asked), line, asked, answer);
    case answered::group_leader:
      return run_at_group_leader(line, std::chrono::steady_clock::now() + repeat_time_max, asked, answer);
    case answered::named_node: return run_at_named_node(line, asked, answer);
    case answered::everywhere:
    case answered::joined: return run_on_all(*cluster, line, asked, answer);
    case answered::actor_leader: return run_at_leaders(try_at_actor_leader, line, asked, answer);
    case answered::described:
      return run_on_each(cluster->summary().members, line.run, asked, asked.request, joined_openapi, answer);
    case answered::shards: return run_at_leaders(try_at_shard_leaders, line, asked, answer);
  }
}

}  // namespace posthorn::http
