#include "management/api/topics/group_lag.hpp"

#include "mailbox/kafka/group_payloads.hpp"
#include "mailbox/routing/topics.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/open_metrics.hpp"
#include "management/api/core/topology_request.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// A sum that lacks a partition would look better than it is, so it is unknown.
struct lag_sum {
  std::int64_t records = 0, milliseconds = 0;
  bool has_offset = false, is_complete = true;

  void add(const group_position& at) noexcept {
    if (at.committed < 0) return;
    has_offset = true;
    is_complete = is_complete && at.log.is_known();
    if (at.log.end > at.committed) records += at.log.end - at.committed;
    milliseconds = std::max(milliseconds, at.log.value);
  }
  [[nodiscard]] bool is_known() const noexcept { return has_offset && is_complete; }
  void write(json::object& to) const {
    to["lag"] = is_known() ? json::value(records) : json::value(nullptr);
    to["lag_ms"] = is_known() ? json::value(milliseconds) : json::value(nullptr);
  }
};

void add_positions(measured_group& to, const topology& where) {
  for (const auto& topic : to.group.offsets) {
    for (const auto& one : topic.partitions)
      to.topics[topic.topic][one.partition] = {.committed = one.offset, .committed_at = one.committed_at};
  }
  if (to.group.protocol_type != kafka::consumer_protocol_type) return;
  for (const auto& member : to.group.members) {
    const auto assigned = kafka::assigned_topics(member.assignment);
    if (!assigned) continue;
    for (const auto& topic : *assigned) {
      for (const auto index : topic.partitions) {
        if (kafka::find_partition(where, topic.topic, index))
          to.topics[topic.topic][index].member = member.identity.id;
      }
    }
  }
}

json::object position_as_json(const std::string& topic, std::int32_t index, const group_position& at) {
  const auto offset = [](std::int64_t value) {
    return value < 0 ? json::value(nullptr) : json::value(value);
  };
  json::object out;
  out["topic"] = text_of(topic);
  out["partition"] = index;
  out["committed_offset"] = offset(at.committed);
  out["start_offset"] = offset(at.log.start);
  out["end_offset"] = offset(at.log.end);
  lag_sum lag;
  lag.add(at);
  lag.write(out);
  out["member"] = at.member.empty() ? json::value(nullptr) : json::value(text_of(at.member));
  return out;
}

json::object group_member_as_json(const kafka::member_description& member) {
  const auto& instance = member.identity.instance;
  json::object out;
  out["id"] = text_of(member.identity.id);
  out["instance_id"] = instance ? json::value(text_of(*instance)) : json::value(nullptr);
  out["client_id"] = text_of(member.client_id);
  out["host"] = text_of(member.client_host);
  return out;
}

void add_topic_lags(topic_job& job, const topology& where, std::vector<topic_view::group_lag>& to) {
  for (const auto& measured : measure_groups(job, where, groups_of_this_node(job, where).groups)) {
    for (const auto& [topic, positions] : measured.topics) {
      lag_sum lag;
      for (const auto& [index, at] : positions) lag.add(at);
      if (lag.is_known())
        to.push_back({where.vhost(), measured.group.id, topic, lag.records, lag.milliseconds});
    }
  }
}

void add_group_progress(topic_job& job, const topology& where, std::vector<group_progress::entry>& to) {
  auto own = groups_of_this_node(job, where, /*with_members=*/true);
  for (const auto& measured : measure_groups(job, where, std::move(own.groups))) {
    for (const auto& [topic, positions] : measured.topics) {
      group_progress::entry out{where.vhost(), measured.group.id, topic, measured.group.member_count};
      lag_sum lag;
      for (const auto& [index, at] : positions) {
        lag.add(at);
        if (at.committed >= 0) out.offsets[index] = at.committed;
      }
      out.lag = static_cast<std::uint64_t>(lag.records);
      out.lag_ms = static_cast<std::uint64_t>(lag.milliseconds);
      to.push_back(std::move(out));
    }
  }
}

}  // namespace

std::vector<measured_group> measure_groups(topic_job& job, const topology& where,
                                           std::vector<kafka::group_description> groups) {
  std::vector<measured_group> out;
  out.reserve(groups.size());
  for (auto& group : groups) out.push_back({std::move(group)});
  std::vector<partition_probe> probes;
  std::vector<group_position*> probed;
  for (auto& measured : out) {
    add_positions(measured, where);
    for (auto& [topic, positions] : measured.topics) {
      for (auto& [index, at] : positions) {
        probes.push_back(at.committed < 0 ? partition_probe{topic, index}
                                          : partition_probe{topic, index, probe_kind::age_at_offset,
                                                            at.committed, at.committed_at});
        probed.push_back(&at);
      }
    }
  }
  auto results = job.probe(where, probes);
  for (std::size_t i = 0; i < results.size(); ++i) {
    if (results[i].offset >= 0) probed[i]->committed = results[i].offset;
    probed[i]->log = std::move(results[i]);
  }
  return out;
}

coordinated_groups groups_of_this_node(const topic_job& job, const topology& where, bool with_members) {
  std::vector<awaited<kafka::group_answer>> open;
  for (std::int32_t i = 0; i < kafka::coordinator_count; ++i) {
    if (const auto coordinator = kafka::find_coordinator(where, i))
      open.push_back(job.ask(*coordinator, {}, kafka::group_list{true, with_members}, topic_job::read_time));
  }
  coordinated_groups out;
  for (auto& one : open) {
    auto answer = one.take();
    if (!answer || answer->error != kafka::error_code::none) continue;
    ++out.coordinator_count;
    for (auto& group : answer->groups) out.groups.push_back(std::move(group));
  }
  return out;
}

json::object consumer_group_as_json(const measured_group& measured, const std::string& vhost,
                                    const std::string& node, bool with_details) {
  const auto& group = measured.group;
  json::array topics, partitions;
  lag_sum total;
  for (const auto& [topic, positions] : measured.topics) {
    lag_sum lag;
    for (const auto& [index, at] : positions) {
      lag.add(at);
      total.add(at);
      if (with_details) partitions.push_back(position_as_json(topic, index, at));
    }
    json::object entry;
    entry["name"] = text_of(topic);
    lag.write(entry);
    topics.push_back(std::move(entry));
  }
  json::object out;
  out["name"] = text_of(group.id);
  out["vhost"] = text_of(vhost);
  out["node"] = text_of(node);
  out["state"] = text_of(kafka::group_state_name(group.state));
  out["generation"] = group.generation;
  out["protocol_type"] = text_of(group.protocol_type);
  out["protocol"] = text_of(group.protocol);
  out["member_count"] = group.member_count;
  total.write(out);
  out["topics"] = std::move(topics);
  if (!with_details) return out;
  out["partitions"] = std::move(partitions);
  auto& members = out["members"].emplace_array();
  for (const auto& member : group.members) members.push_back(group_member_as_json(member));
  return out;
}

void refresh_group_progress(const call& asked, const std::shared_ptr<group_progress>& progress) {
  if (!progress || !progress->claim()) return;
  auto vhosts = topologies_of(asked);
  std::erase_if(vhosts, [](const auto& where) { return !kafka::find_coordinator(*where, 0); });
  if (vhosts.empty()) return progress->store({});
  const responder unused = [](const response&) {};
  topic_job::start(asked, unused, [vhosts, progress](topic_job& job) {
    std::vector<group_progress::entry> all;
    for (const auto& where : vhosts) add_group_progress(job, *where, all);
    progress->store(std::move(all));
    return response{};
  });
}

void answer_with_group_metrics(const call& asked, const metrics_choice& chosen, std::string text,
                               const responder& answer) {
  const auto lacks = [](const std::vector<std::string>& all, std::string_view one) {
    return std::find(all.begin(), all.end(), one) == all.end();
  };
  if (topics_of(asked) == nullptr || (chosen.is_detailed && lacks(chosen.families, "kafka_group_metrics")))
    return answer(metrics_response(asked.request, std::move(text)));
  auto vhosts = topologies_of(asked);
  std::erase_if(vhosts, [&](const auto& where) {
    return !kafka::find_coordinator(*where, 0) ||
           (!chosen.vhosts.empty() && lacks(chosen.vhosts, where->vhost()));
  });
  if (vhosts.empty())
    return answer(metrics_response(asked.request, text + topics_of(asked)->lag_metrics({})));
  topic_job::start(asked, answer, [vhosts, text = std::move(text)](topic_job& job) {
    std::vector<topic_view::group_lag> lags;
    for (const auto& where : vhosts) add_topic_lags(job, *where, lags);
    return metrics_response(job.asked.request, text + topics_of(job.asked)->lag_metrics(lags));
  });
}

}  // namespace posthorn::http
