// The Raft groups of durable actors: listing, splitting and recovering them.
//
//   GET  /api/actors/shards?name=tickets   of a kind or service, or all
//   POST /api/actors/reshard               {"name": "tickets", "shards": 24}
//   POST /api/cluster/recover              {"actors": "tickets", "node": "mq1"}
#include "management/api/cluster/shards.hpp"

#include "access/split_plan.hpp"
#include "base/readable_text.hpp"
#include "management/api/cluster/groups.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"

#include <algorithm>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// One command recovers several groups, one after the other.
struct recovery_of_actors : std::enable_shared_from_this<recovery_of_actors> {
  cluster_view* cluster = nullptr;
  responder answer;
  std::vector<group_id> open;
  json::array recovered, left;

  void go_on() {
    if (open.empty()) return answer(json_response(json::object{{"recovered", recovered}, {"left", left}}));
    cluster->recover_actors(open.back(), [self = shared_from_this()](const result<void>& how) {
      if (!how) {
        return self->answer(error_response(how.error().code == errc::refused ? 409 : 503,
                                           "cannot recover Raft group " +
                                               std::to_string(self->open.back().value) + ": " +
                                               how.error().text));
      }
      self->recovered.emplace_back(self->open.back().value);
      self->open.pop_back();
      self->go_on();
    });
  }
};

}  // namespace

response no_shards_alone() {
  return error_response(409, "this is a standalone node, which has no shards: make it a cluster first");
}

response no_such_actors(const std::string& name) {
  return error_response(404, "the cluster has no kind of actors or service named " + in_quotes(name) +
                                 ": `posthorn actors shards` lists them");
}

double share_of(const group_record& group) {
  return (static_cast<double>(group.range.last) - group.range.first + 1) / (UINT32_MAX + 1.0);
}

std::string name_of_actors(const group_record& group) {
  return group.is_shard() ? group.service : group.kinds.front();
}

response list_shards(const call& asked) {
  auto given = given_values::in_query(asked.request);
  const auto name = given.text("name");
  if (const auto wrong = given.fault()) return error_response(*wrong);
  const auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return no_shards_alone();
  std::vector<const group_record*> groups = groups_named(*asked.access, name.value_or(""));
  if (name && groups.empty()) return no_such_actors(*name);
  for (const auto& group : asked.access->groups()) {
    if (!name && !group->kinds.empty()) groups.push_back(group.get());
  }
  auto now = cluster->summary();
  take_leaders_word(now);
  json::array out;
  for (const auto* group : groups) {
    const auto* const known = now.find(group->id);
    auto one = group_as_json(known != nullptr ? *known : group_summary{.id = group->id}, now, 0);
    one.erase("queues");
    one["name"] = text_of(name_of_actors(*group));
    one["kinds"] = list_of(group->kinds);
    one["share"] = share_of(*group);
    one["splits_into"] = group->pieces == 0 ? json::value(nullptr) : json::value(group->pieces);
    out.push_back(std::move(one));
  }
  return json_response(out);
}

void reshard_actors(const call& asked, const responder& answer) {
  auto given = given_values::in_body(asked.request);
  const auto name = given.text("name");
  const auto count = given.number("shards", 1, shard_rule::count_max);
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (!name || !count)
    return answer(
        error_response(400, R"(name a kind or service, and a number: {"name": "tickets", "shards": 24})"));
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return answer(no_shards_alone());
  cluster->reshard(*name, static_cast<std::uint32_t>(*count), [answer](const result<void>& how) {
    if (how) return answer(json_response(json::object{}, 202));
    answer(how.error().code == errc::refused ? error_response(409, how.error().text)
                                             : error_response(how.error()));
  });
}

void recover_actors(const call& asked, const std::string& name, const responder& answer) {
  auto& cluster = *asked.node.cluster;
  const auto groups = groups_named(*asked.access, name);
  if (groups.empty()) return answer(no_such_actors(name));
  const auto now = cluster.summary();
  const auto work = std::make_shared<recovery_of_actors>();
  work->cluster = &cluster;
  work->answer = answer;
  for (const auto* group : groups) {
    const auto* const known = now.find(group->id);
    if (known == nullptr || known->leader) continue;
    const auto is_own = [&](const auto& replica) { return replica.name == asked.node.broker.node_name(); };
    if (std::any_of(known->replicas.begin(), known->replicas.end(), is_own)) {
      work->open.push_back(group->id);
    } else {
      work->left.emplace_back(group->id.value);
    }
  }
  if (!work->open.empty()) return work->go_on();
  answer(error_response(409,
                        work->left.empty()
                            ? "all shards of " + in_quotes(name) + " have a leader, so they need no recovery"
                            : "this node has no replica of the unavailable shards of " + in_quotes(name) +
                                  ": `posthorn cluster recover` lists the nodes that have one"));
}

}  // namespace posthorn::http
