#include "management/api/topics/consumer_groups.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "mailbox/routing/topics.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/topics/group_lag.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

std::optional<response> refusal_without_read(const call& asked, const std::string& vhost,
                                             const std::string& name) {
  if (asked.permissions(vhost)->allows(permission::read, name)) return std::nullopt;
  return error_response(401, "not allowed: the user lacks the read permission on " + in_quotes(name));
}

std::optional<response> refusal_of_named_group(const call& asked) {
  if (asked.request.is_read() && asked.who->may_monitor()) return std::nullopt;
  return refusal_without_read(asked, asked["vhost"], "group:" + asked["consumer_group"]);
}

response coordinator_failure(const call& asked, kafka::error_code code) {
  const auto group = "consumer group " + in_quotes(asked["consumer_group"]);
  switch (code) {
    case kafka::error_code::invalid_group_id:
    case kafka::error_code::group_id_not_found: return error_response(404, "there is no " + group);
    case kafka::error_code::non_empty_group:
    case kafka::error_code::rebalance_in_progress:
    case kafka::error_code::unknown_member_id:
      return error_response(409, "the " + group + " has members: stop its consumers first");
    case kafka::error_code::unknown_topic_or_partition:
      return error_response(409, "a topic was deleted meanwhile; the offsets of any other topics were reset");
    default:
      return error_response(503, "the coordinator of the " + group + " is unavailable" +
                                     (asked.request.is_read() ? "" : ", and a change may still take effect") +
                                     ": try again");
  }
}

// `where` may be null.
kafka::group_answer ask_named_group(const topic_job& job, const topology* where, kafka::group_request what) {
  const auto& name = job.asked["consumer_group"];
  const auto coordinator = where == nullptr ? nullptr : topics_of(job.asked)->coordinator_of(*where, name);
  if (!coordinator) return {kafka::error_code::group_id_not_found};
  return job.ask(*coordinator, name, std::move(what), topic_job::write_time)
      .take()
      .value_or(kafka::group_answer{kafka::error_code::request_timed_out});
}

// --- the list -----------------------------------------------------------------------------------------------------

json::object own_consumer_groups(topic_job& job) {
  const auto& asked = job.asked;
  const auto node = asked.node.broker.node_name();
  json::array groups;
  std::size_t coordinator_count = 0;
  for (const auto& where : topologies_of(asked)) {
    auto own = groups_of_this_node(job, *where);
    coordinator_count += own.coordinator_count;
    std::erase_if(own.groups, [&](const kafka::group_description& one) {
      return !asked.who->may_monitor() && refusal_without_read(asked, where->vhost(), "group:" + one.id);
    });
    for (const auto& one : measure_groups(job, *where, std::move(own.groups)))
      groups.push_back(consumer_group_as_json(one, where->vhost(), node, false));
  }
  json::object out;
  out["groups"] = std::move(groups);
  out["coordinator_count"] = coordinator_count;
  out["warnings"] = list_of(std::vector<std::string>(job.warnings.begin(), job.warnings.end()));
  return out;
}

std::vector<json::value> consumer_groups_by_node(topic_job& job) {
  // A node may wait for its coordinators, for its own partitions, and for those of a third node.
  constexpr auto part_time = 4 * topic_job::read_time;
  auto whole = job.asked.request;
  whole.method = "GET";
  std::vector<awaited<result<response>>> open;
  for (const auto& member : other_members(job.asked)) {
    if (member.is_running) open.push_back(job.pass(member.number, whole, part_time));
  }
  std::vector<json::value> out;
  out.emplace_back(own_consumer_groups(job));
  for (auto& one : open) {
    const auto told = one.take();
    if (!told || !*told) continue;
    if (auto body = json_value((*told)->body)) out.push_back(std::move(*body));
  }
  return out;
}

response all_consumer_groups(topic_job& job) {
  if (is_for_one_part(job.asked.request)) return json_response(own_consumer_groups(job));
  std::uint64_t expected = 0, answered_count = 0;
  for (const auto& where : topologies_of(job.asked)) {
    if (kafka::find_coordinator(*where, 0)) expected += kafka::coordinator_count;
  }
  // A coordinator that moves meanwhile may answer on two nodes.
  std::map<scoped_name, json::object> by_name;
  for (const auto& of_node : expected == 0 ? std::vector<json::value>{} : consumer_groups_by_node(job)) {
    answered_count += number_at(of_node, "coordinator_count");
    for (const auto& group : items_at(of_node, "groups")) {
      if (group.is_object()) by_name[{text_at(group, "vhost"), text_at(group, "name")}] = group.get_object();
    }
    for (const auto& warning : items_at(of_node, "warnings")) {
      if (warning.is_string()) job.warnings.emplace(std::string_view{warning.get_string()});
    }
  }
  if (answered_count < expected)
    job.warnings.insert("groups may be missing, because a coordinator is unavailable");
  std::vector<json::object> sorted;
  sorted.reserve(by_name.size());
  for (auto& [name, group] : by_name) sorted.push_back(std::move(group));
  return object_list(job.asked.request.query, sorted);
}

// --- resetting offsets --------------------------------------------------------------------------------------------

struct offset_reset {
  std::optional<std::string> topic{};
  std::optional<std::size_t> partition{}, time{};
  std::int64_t offset = 0;  // It applies without `time`, and is moved into the log of each partition.
  bool is_plan = false;
};

result<offset_reset> offset_reset_in(const request& asked) {
  auto query = given_values::in_query(asked), given = given_values::in_body(asked);
  offset_reset out{given.text("topic"), given.number("partition", 0, INT32_MAX),
                   given.number("time", 0, INT64_MAX)};
  out.is_plan = query.find("plan") != nullptr;
  const auto to = given.text("to");
  const auto offset = given.number("offset", 0, INT64_MAX);
  if (const auto wrong = query.fault() ? query.fault() : given.fault()) return *wrong;
  if ((to ? 1 : 0) + (offset ? 1 : 0) + (out.time ? 1 : 0) != 1)
    return refused("give exactly one of to, offset and time");
  if (to && to != "earliest" && to != "latest") return refused("to must be earliest or latest");
  if (out.partition && !out.topic) return refused("a partition needs a topic");
  out.offset = to == "latest" ? INT64_MAX : static_cast<std::int64_t>(offset.value_or(0));
  return out;
}

// Committed offsets by topic and partition; -1 if there is none.
using chosen_offsets = std::map<std::pair<std::string, std::int32_t>, std::int64_t>;

result<chosen_offsets> offsets_to_reset(const topology& where, const kafka::group_description& group,
                                        const offset_reset& wanted) {
  chosen_offsets out;
  if (wanted.topic) {
    const auto* const topic = kafka::find_topic(where, *wanted.topic);
    if (topic == nullptr) return refused("there is no topic " + in_quotes(*wanted.topic));
    for (std::int32_t i = 0; i < topic->topic->partition_count; ++i) {
      if (!wanted.partition || std::cmp_equal(*wanted.partition, i)) out[{*wanted.topic, i}] = -1;
    }
    if (out.empty())
      return refused("the topic has no partition " + std::to_string(wanted.partition.value_or(0)));
  }
  for (const auto& topic : group.offsets) {
    for (const auto& one : topic.partitions) {
      if (!wanted.topic || out.contains({topic.topic, one.partition}))
        out[{topic.topic, one.partition}] = one.offset;
    }
  }
  if (out.empty()) return refused("the group has no committed offsets: name a topic");
  return out;
}

kafka::error_code first_error_in(const kafka::group_answer& answer) {
  for (const auto& topic : answer.group.offsets) {
    for (const auto& one : topic.partitions) {
      if (one.error != kafka::error_code::none) return one.error;
    }
  }
  return answer.error;
}

// All offsets go into one commit, and only if every partition has answered.
response move_offsets(topic_job& job, const topology& where, const chosen_offsets& chosen,
                      const offset_reset& wanted) {
  std::vector<partition_probe> probes;
  for (const auto& [key, previous] : chosen) {
    if (auto no = refusal_without_read(job.asked, where.vhost(), key.first)) return std::move(*no);
    probes.push_back({key.first, key.second, wanted.time ? probe_kind::offset_at_time : probe_kind::status,
                      static_cast<std::int64_t>(wanted.time.value_or(0))});
  }
  const auto logs = job.probe(where, probes);
  kafka::group_commit commit;
  json::array rows;
  for (const auto& [key, previous] : chosen) {
    const auto& [topic, index] = key;
    const auto& log = logs[rows.size()];
    if (!log.is_known()) {
      return error_response(503, "the partition " + in_quotes(kafka::partition_name(topic, index)) +
                                     " is unavailable, and no offset was changed: try again");
    }
    const auto offset = std::min(std::max(wanted.time ? log.value : wanted.offset, log.start), log.end);
    if (commit.offsets.empty() || commit.offsets.back().topic != topic) commit.offsets.push_back({topic});
    commit.offsets.back().partitions.push_back({index, offset});
    json::object row{{"topic", text_of(topic)},
                     {"partition", index},
                     {"committed_offset", offset},
                     {"lag", log.end - offset}};
    row["previous_offset"] = previous < 0 ? json::value(nullptr) : json::value(previous);
    rows.push_back(std::move(row));
  }
  if (!wanted.is_plan) {
    const auto code = first_error_in(ask_named_group(job, &where, std::move(commit)));
    if (code != kafka::error_code::none) return coordinator_failure(job.asked, code);
  }
  return json_response(json::object{{"partitions", std::move(rows)}});
}

}  // namespace

void list_consumer_groups(const call& asked, const responder& answer) {
  topic_job::start(asked, answer, all_consumer_groups);
}

void show_consumer_group(const call& asked, const responder& answer) {
  if (auto no = refusal_of_named_group(asked)) return answer(std::move(*no));
  topic_job::start(asked, answer, [where = find_topology(asked, asked["vhost"])](topic_job& job) {
    const auto found = ask_named_group(job, where.get(), kafka::group_describe{true});
    if (found.error != kafka::error_code::none) return coordinator_failure(job.asked, found.error);
    return json_response(consumer_group_as_json(measure_groups(job, *where, {found.group}).front(),
                                                where->vhost(), job.asked.node.broker.node_name(), true));
  });
}

void reset_group_offsets(const call& asked, const responder& answer) {
  if (auto no = refusal_of_named_group(asked)) return answer(std::move(*no));
  const auto read = offset_reset_in(asked.request);
  if (!read) return answer(error_response(read.error()));
  topic_job::start(
      asked, answer, [where = find_topology(asked, asked["vhost"]), wanted = *read](topic_job& job) {
        const auto found = ask_named_group(job, where.get(), kafka::group_describe{true});
        if (found.error != kafka::error_code::none) return coordinator_failure(job.asked, found.error);
        const auto chosen = offsets_to_reset(*where, found.group, wanted);
        return chosen ? move_offsets(job, *where, *chosen, wanted) : error_response(chosen.error());
      });
}

void erase_consumer_group(const call& asked, const responder& answer) {
  if (auto no = refusal_of_named_group(asked)) return answer(std::move(*no));
  topic_job::start(asked, answer, [where = find_topology(asked, asked["vhost"])](topic_job& job) {
    const auto code = ask_named_group(job, where.get(), kafka::group_delete{}).error;
    return code == kafka::error_code::none ? done() : coordinator_failure(job.asked, code);
  });
}

}  // namespace posthorn::http
