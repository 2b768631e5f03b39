#include "management/local/node_topics.hpp"

#include "actors/supervisor.hpp"
#include "broker/broker.hpp"
#include "broker/kafka/group_calls.hpp"
#include "broker/kafka/mailbox_call.hpp"
#include "broker/kafka/partition_calls.hpp"
#include "broker/telemetry/metrics_text.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace posthorn {

kafka::topic_defaults node_topics::defaults() const {
  const auto* const running = broker_ != nullptr ? broker_->load() : nullptr;
  const auto chosen = running != nullptr ? running->context().topic_defaults.load() : nullptr;
  return chosen ? *chosen : kafka::topic_defaults{};
}

void node_topics::probe(const std::string& vhost, const queue_definition& partition,
                        const http::partition_probe& what,
                        std::function<void(http::probe_result)> then) const {
  using http::probe_kind;
  const auto port = leading_port(partition);
  if (!port) return then({});
  auto& node = port->origin->node;
  http::probe_result out;
  kafka::partition_request request = kafka::find_offset{};
  if (what.kind == probe_kind::age_at_offset) {
    request = kafka::find_arrival{what.value, what.committed_at};
  } else if (what.kind == probe_kind::offset_at_time) {
    request = kafka::find_offset{what.value};
  } else {
    constexpr std::array kinds{problem_kind::partition, problem_kind::given_up};
    const auto path = "/vhosts/" + path_part(vhost) + "/queues/" + path_part(partition.name);
    if (const auto known = node.problems.find(kinds, path)) out.problem = known->reason;
    for (const auto& reader : port->stream->readers())
      out.reader_lags[std::to_string(reader.id.value)] = reader.lag;
  }
  kafka::call_partition(
      partition, std::move(request),
      [out, kind = what.kind, now = node.clock.date(),
       then = std::move(then)](const kafka::partition_answer& answer) mutable {
        if (answer.error != kafka::error_code::none) return then(std::move(out));
        out.start = answer.start;
        out.end = answer.end;
        out.stable = answer.stable;
        if (kind == probe_kind::offset_at_time) out.value = answer.offset < 0 ? answer.end : answer.offset;
        if (kind == probe_kind::age_at_offset) out.offset = answer.offset;
        if (kind == probe_kind::age_at_offset && out.offset < answer.end && answer.timestamp > 0)
          out.value = std::max<std::int64_t>(0, now - answer.timestamp);
        then(std::move(out));
      });
}

queue_ptr node_topics::coordinator_of(const topology& where, std::string_view group) const {
  return kafka::coordinator_at(where, kafka::coordinator_index(group));
}

void node_topics::ask_coordinator(const queue_definition& coordinator, std::string group,
                                  kafka::group_request request,
                                  std::function<void(kafka::group_answer)> then) const {
  kafka::call_coordinator(coordinator, std::move(group), std::move(request), std::move(then));
}

std::string node_topics::lag_metrics(const std::vector<group_lag>& lags) const {
  metrics_text out;
  out.begin("posthorn_kafka_group_lag", "gauge",
            "End offsets minus committed offsets, over a topic's partitions.");
  for (const auto& lag : lags)
    out.add(static_cast<std::uint64_t>(lag.records),
            {{"vhost", lag.vhost}, {"group", lag.group}, {"topic", lag.topic}});
  out.begin("posthorn_kafka_group_lag_seconds", "gauge",
            "Age of the oldest record that the group has not committed.");
  for (const auto& lag : lags) {
    out.add_fraction(static_cast<double>(lag.milliseconds) / 1000,
                     {{"vhost", lag.vhost}, {"group", lag.group}, {"topic", lag.topic}});
  }
  return out.text();
}

}  // namespace posthorn
