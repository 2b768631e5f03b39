#include "management/api/topics/topics.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "mailbox/kafka/feed.hpp"
#include "mailbox/routing/topics.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/core/visible_actors.hpp"
#include "management/api/topics/topic_job.hpp"

#include <algorithm>
#include <map>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

using partition_summaries = std::map<std::string, queue_summary>;

response no_such_topic(const call& asked) {
  return error_response(404, "there is no topic " + in_quotes(asked["topic"]));
}

// Returns the stats of the partitions by name, as of the last survey.
partition_summaries partitions_in(const call& asked, const topology& where) {
  const auto* const only = asked.find("topic");
  const auto is_wanted = [&where, only](std::string_view name) {
    const auto topic = kafka::topic_of_partition(name);
    return only != nullptr ? topic == *only : kafka::find_topic(where, topic) != nullptr;
  };
  partition_summaries out;
  if (const auto found =
          asked.node.broker.list_queues(where.vhost(), {.chosen = is_wanted, .with_actors = false})) {
    for (const auto& one : found->queues) out.emplace(one.name, one);
  }
  return out;
}

// Returns null if the partition has been deleted meanwhile, or has not started.
const queue_summary* partition_among(const partition_summaries& all, const exchange_state& topic,
                                     std::int32_t index) {
  const auto found = all.find(kafka::partition_name(topic.definition.name, index));
  return found == all.end() || !found->second.stream ? nullptr : &found->second;
}

json::object topic_as_json(const exchange_state& topic, const topology& where,
                           const partition_summaries& all) {
  std::uint64_t records = 0, bytes = 0;
  double rate = 0;
  std::string state = "running";
  for (std::int32_t i = 0; i < topic.topic->partition_count; ++i) {
    const auto* const one = partition_among(all, topic, i);
    if (state == "running") state = one == nullptr ? "starting" : one->state;
    if (one == nullptr) continue;
    records += one->messages_ready;
    bytes += one->message_bytes;
    rate += one->passed.front().rate;
  }
  json::object out;
  out["name"] = text_of(topic.definition.name);
  out["vhost"] = text_of(where.vhost());
  out["id"] = text_of(kafka::topic_id_text(topic.topic->id));
  out["state"] = text_of(state);
  out["partition_count"] = topic.topic->partition_count;
  out["replication_factor"] = topic.topic->replication_factor;
  out["records"] = records;
  out["bytes"] = bytes;
  out["publish_rate"] = rate;
  out["feed_count"] = kafka::feeds_of(where, topic).size();
  auto& config = out["config"].emplace_object();
  for (const auto& [name, value] : topic.topic->config) config[name] = text_of(value);
  return out;
}

json::object partition_as_json(std::int32_t index, const queue_summary& partition,
                               const probe_result& status) {
  const bool is_down = partition.state == "down";
  const std::vector<std::string> only_home{partition.node};
  json::object out;
  out["partition"] = index;
  out["name"] = text_of(partition.name);
  out["state"] =
      text_of(partition.state == "running" && !status.is_known() ? "unavailable" : partition.state);
  out["leader"] = is_down ? json::value(nullptr) : json::value(text_of(partition.node));
  out["replicas"] = list_of(partition.group == 0 ? only_home : partition.members);
  out["online"] = list_of(partition.group == 0 && !is_down ? only_home : partition.online);
  out["start_offset"] = status.is_known() ? json::value(status.start) : json::value(nullptr);
  out["end_offset"] = status.is_known() ? json::value(status.end) : json::value(nullptr);
  const auto stable = status.stable < 0 ? status.end : status.stable;
  out["stable_offset"] = status.is_known() ? json::value(stable) : json::value(nullptr);
  out["bytes"] = partition.message_bytes;
  out["segments"] = partition.stream->segments;
  out["publish_rate"] = partition.passed.front().rate;
  out["problem"] = status.problem.empty() ? json::value(nullptr) : json::value(text_of(status.problem));
  return out;
}

// Returns null unless every partition reports the feed.
json::value feed_lag_of(const binding_definition& feed, const std::vector<probe_result>& partitions) {
  const auto id = std::to_string(kafka::feed_id(feed).value);
  std::uint64_t sum = 0;
  for (const auto& one : partitions) {
    const auto found = one.reader_lags.find(id);
    if (found == one.reader_lags.end()) return nullptr;
    sum += found->second;
  }
  return sum;
}

response describe_topic(topic_job& job) {
  const auto& asked = job.asked;
  const auto where = find_topology(asked, asked["vhost"]);
  const auto* const topic = where ? kafka::find_topic(*where, asked["topic"]) : nullptr;
  if (topic == nullptr) return no_such_topic(asked);
  std::vector<partition_probe> probes;
  for (std::int32_t i = 0; i < topic->topic->partition_count; ++i) probes.push_back({asked["topic"], i});
  const auto statuses = job.probe(*where, probes);
  const auto all = partitions_in(asked, *where);
  json::array partitions, feeds;
  for (std::size_t i = 0; i < probes.size(); ++i) {
    if (const auto* const one = partition_among(all, *topic, probes[i].partition))
      partitions.push_back(partition_as_json(probes[i].partition, *one, statuses[i]));
  }
  const visible_actors actors{asked};
  for (const auto& [destination, binding] : kafka::feeds_of(*where, *topic)) {
    if (actors.hides(*where, *binding)) continue;
    auto feed = binding_as_json(*binding, where->vhost());
    feed["lag"] = feed_lag_of(*binding, statuses);
    if (binding->id == kafka::subscription_binding) feed["subscription"] = true;
    feeds.push_back(std::move(feed));
  }
  auto out = topic_as_json(*topic, *where, all);
  out["partitions"] = std::move(partitions);
  out["feeds"] = std::move(feeds);
  return json_response(out);
}

// -1 means that a number was not given.
struct wanted_topic {
  std::int32_t partition_count = -1, replication_factor = -1;
  kafka::config_changes config{};
};

result<wanted_topic> wanted_topic_in(const request& asked) {
  auto given = given_values::in_body(asked);
  wanted_topic out;
  if (const auto count = given.number("partition_count", 1, kafka::partition_count_max))
    out.partition_count = static_cast<std::int32_t>(*count);
  if (const auto factor = given.number("replication_factor", 1, INT16_MAX))
    out.replication_factor = static_cast<std::int32_t>(*factor);
  const auto* const config = given.find("config");
  if (const auto wrong = given.fault()) return *wrong;
  if (config == nullptr) return out;
  if (!config->is_object()) return refused(R"(config must be an object, such as {"retention.ms": 60000})");
  for (const auto& setting : config->get_object()) {
    const auto& value = setting.value();
    if (value.is_structured() || setting.key().size() > UINT8_MAX)
      return refused("a setting needs a name of at most 255 bytes, and a string, number, boolean or null");
    auto& to = out.config[std::string{setting.key()}];
    if (!value.is_null())
      to = value.is_string() ? std::string{std::string_view{value.get_string()}} : json_text(value);
  }
  return out;
}

kafka::topic_defaults topic_defaults_of(const call& asked) {
  const auto* const topics = topics_of(asked);
  return topics != nullptr ? topics->defaults() : kafka::topic_defaults{};
}

// The settings change first, because added partitions cannot be removed if a setting turns out to be invalid.
void change_topic(const call& asked, const exchange_state& topic, const wanted_topic& wanted,
                  const responder& answer) {
  const auto& now = *topic.topic;
  if (wanted.replication_factor != -1 && wanted.replication_factor != now.replication_factor)
    return answer(error_response(400, "the replication factor of a topic cannot be changed"));
  if (wanted.partition_count != -1 && wanted.partition_count < now.partition_count) {
    return answer(error_response(400, "the topic has " + std::to_string(now.partition_count) +
                                          " partitions, and their number can only grow"));
  }
  auto configure = kafka::configure_topic(
      topic, topic_defaults_of(asked).applied_to(wanted.config, /*resets_others=*/false));
  if (wanted.partition_count <= now.partition_count)
    return carry_out(asked, std::move(configure), done(), answer);
  const auto grow =
      postponed([command = kafka::grow_topic(topic, wanted.partition_count)](
                    const call& same, const responder& told) { carry_out(same, command, done(), told); },
                asked);
  if (wanted.config.empty()) return grow(answer);
  carry_out(asked, std::move(configure), done(), [grow, answer](response configured) {
    if (configured.status >= 400) return answer(std::move(configured));
    grow([answer](response grown) {
      if (grown.status >= 400)
        add_warnings(grown, {"the settings were changed, but not the number of partitions"});
      answer(std::move(grown));
    });
  });
}

}  // namespace

response list_topics(const call& asked) {
  std::vector<json::object> out;
  for (const auto& where : topologies_of(asked)) {
    std::map<std::string_view, const exchange_state*> topics;
    where->for_each_exchange([&topics](const exchange_state& one) {
      if (one.topic && !one.is_hidden()) topics.emplace(one.definition.name, &one);
    });
    if (topics.empty()) continue;
    const auto all = partitions_in(asked, *where);
    for (const auto& [name, topic] : topics) out.push_back(topic_as_json(*topic, *where, all));
  }
  return object_list(asked.request.query, out);
}

void show_topic(const call& asked, const responder& answer) {
  topic_job::start(asked, answer, describe_topic);
}

void set_topic(const call& asked, const responder& answer) {
  auto query = given_values::in_query(asked.request);
  const auto only = query.text("only");
  if (const auto wrong = query.fault()) return answer(error_response(*wrong));
  if (only && only != "create" && only != "change")
    return answer(error_response(400, "only must be create or change"));
  const auto wanted = wanted_topic_in(asked.request);
  if (!wanted) return answer(error_response(wanted.error()));
  const auto& name = asked["topic"];
  if (const auto no = kafka::check_topic_name(name)) return answer(error_response(400, no->text));
  const auto where = find_topology(asked, asked["vhost"]);
  if (const auto* const topic = where ? kafka::find_topic(*where, name) : nullptr) {
    if (only == "create")
      return answer(error_response(409, "the topic " + in_quotes(name) + " already exists"));
    return change_topic(asked, *topic, *wanted, answer);
  }
  if (only == "change") return answer(no_such_topic(asked));
  carry_out(asked,
            topic_defaults_of(asked).create(name, wanted->partition_count, wanted->replication_factor,
                                            wanted->config),
            {201, {}, {}, {}}, answer);
}

void erase_topic(const call& asked, const responder& answer) {
  const auto where = find_topology(asked, asked["vhost"]);
  const auto* const topic = where ? kafka::find_topic(*where, asked["topic"]) : nullptr;
  if (topic == nullptr) return answer(no_such_topic(asked));
  carry_out(asked, kafka::delete_topic(*topic), done(), answer);
}

}  // namespace posthorn::http
