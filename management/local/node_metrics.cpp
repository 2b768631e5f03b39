#include "management/local/node_metrics.hpp"

#include "base/version.hpp"
#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/telemetry/metrics_text.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <initializer_list>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

constexpr std::string_view protocol = "amqp091";

constexpr std::array<std::string_view, queue_type_count> type_names = {
    "rabbit_classic_queue", "rabbit_quorum_queue", "rabbit_stream_queue", "posthorn_actor"};

std::uint64_t value_of(std::int64_t count) noexcept {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(0, count));
}

// Every panel of the public dashboards joins with this series: it is there exactly once.
void add_identity(metrics_text& out, const http::node_summary& node, const std::string& cluster,
                  std::string_view endpoint) {
  out.begin("rabbitmq_identity_info", "gauge", "The node and its cluster.");
  out.add(1, {{"rabbitmq_node", node.name},
              {"rabbitmq_cluster", cluster},
              {"rabbitmq_cluster_permanent_id", node.cluster_id.empty() ? cluster : node.cluster_id},
              {"rabbitmq_endpoint", endpoint}});
}

void add_build(metrics_text& out) {
  out.begin("rabbitmq_build_info", "gauge", "Versions.");
  out.add(1, {{"rabbitmq_version", compatible_version},
              {"erlang_version", "none"},
              {"prometheus_plugin_version", compatible_version},
              {"prometheus_client_version", "none"},
              {"product_name", "Posthorn"},
              {"product_version", product_version}});
}

struct counted {
  const char *name, *help;
  std::int64_t value;
};

void add_counters(metrics_text& out, const std::string& prefix, std::initializer_list<counted> all,
                  bool by_protocol = false) {
  for (const auto& [name, help, value] : all) {
    out.begin(prefix + name, "counter", help);
    if (by_protocol) {
      out.add(value_of(value), {{"protocol", protocol}});
    } else {
      out.add(value_of(value));
    }
  }
}

void add_gauges(metrics_text& out, const std::string& prefix, std::initializer_list<counted> all) {
  for (const auto& [name, help, value] : all) out.gauge(prefix + name, help, value_of(value));
}

// Messages that went out, by the type of the queue.
void add_ways_out(metrics_text& out, const node_stats& figures) {
  using enum queue_event;
  struct way {
    const char *name, *help;
    queue_event what;
  };
  constexpr way all[] = {
      {"delivered_consume_manual_ack_total", "Messages delivered to consumers with manual acknowledgement.",
       delivered},
      {"delivered_consume_auto_ack_total", "Messages delivered to consumers with automatic acknowledgement.",
       delivered_no_ack},
      {"delivered_get_manual_ack_total", "Messages fetched by basic.get with manual acknowledgement.",
       fetched},
      {"delivered_get_auto_ack_total", "Messages fetched by basic.get with automatic acknowledgement.",
       fetched_no_ack},
      {"get_empty_total", "Calls of basic.get on an empty queue.", found_empty},
      {"redelivered_total", "Messages redelivered.", redelivered},
      {"acknowledged_total", "Messages that consumers acknowledged.", acknowledged}};
  const auto add = [&](const char* name, const char* help, const auto& count_of) {
    out.begin(std::string{"rabbitmq_global_messages_"} + name, "counter", help);
    for (std::size_t type = 0; type < queue_type_count; ++type)
      out.add(value_of(count_of(figures.queues[type])),
              {{"protocol", protocol}, {"queue_type", type_names[type]}});
  };
  for (const auto& each : all)
    add(each.name, each.help, [&](const type_figures& of) { return of.count(each.what); });
  add("delivered_total", "Messages delivered or fetched.", [](const type_figures& of) {
    return of.count(delivered) + of.count(delivered_no_ack) + of.count(fetched) + of.count(fetched_no_ack);
  });
}

void add_logins(metrics_text& out, const std::vector<http::login_attempts_summary>& all) {
  const auto add = [&](const char* name, const char* help, const auto& count_of) {
    out.begin(std::string{"rabbitmq_auth_attempts_"} + name, "counter", help);
    for (const auto& its : all) out.add(count_of(its), {{"protocol", its.protocol}});
  };
  add("total", "Logins.", [](const auto& its) { return its.accepted + its.refused; });
  add("succeeded_total", "Logins that were accepted.", [](const auto& its) { return its.accepted; });
  add("failed_total", "Logins that were rejected.", [](const auto& its) { return its.refused; });
}

void add_sizes(metrics_text& out, const node_stats& figures) {
  // As the panels ask for them.
  constexpr std::array<std::string_view, message_size_bounds.size() + 1> shown = {
      "100.0", "1000.0", "10000.0", "100000.0", "1e+06", "1e+07", "5e+07", "1e+08", "+Inf"};
  out.begin("rabbitmq_message_size_bytes", "histogram", "Sizes of published messages.");
  std::int64_t count = 0;
  for (std::size_t i = 0; i < shown.size(); ++i) {
    count += figures.sizes[i].load(std::memory_order_relaxed);
    out.add_part("_bucket", value_of(count), {{"protocol", protocol}, {"le", shown[i]}});
  }
  out.add_part("_sum", value_of(figures.size_sum.load(std::memory_order_relaxed)), {{"protocol", protocol}});
  out.add_part("_count", value_of(count), {{"protocol", protocol}});
}

std::int64_t signed_of(std::uint64_t value) { return static_cast<std::int64_t>(value); }

void add_churn(metrics_text& out, const std::string& prefix, const node_context& context) {
  const auto events = [&](node_event what) { return context.figures.count(what); };
  add_counters(
      out, prefix,
      {{"connections_opened_total", "Connections opened.", context.counters.connections_opened->value()},
       {"connections_closed_total", "Connections closed.", context.counters.connections_closed->value()},
       {"channels_opened_total", "Channels opened.", events(node_event::channel_opened)},
       {"channels_closed_total", "Channels closed.", events(node_event::channel_closed)},
       {"queues_declared_total", "Queues declared, new or not.", events(node_event::queue_declared)},
       {"queues_created_total", "Queues created.", events(node_event::queue_created)},
       {"queues_deleted_total", "Queues deleted.", events(node_event::queue_deleted)}});
}

void add_resources_used(metrics_text& out, const std::string& prefix, const http::node_summary& node) {
  add_gauges(out, prefix,
             {{"process_resident_memory_bytes", "Memory of the process.", signed_of(node.memory_used)},
              {"disk_space_available_bytes", "Free disk space.", signed_of(node.disk_free)},
              {"process_open_fds", "Open file descriptors.", signed_of(node.files_open)}});
}

void add_resource_limits(metrics_text& out, const std::string& prefix, const http::node_summary& node) {
  add_gauges(out, prefix,
             {{"erlang_uptime_seconds", "Time since the node's start.", signed_of(node.uptime_ms / 1000)},
              {"resident_memory_limit_bytes", "Memory use above which publishers are blocked.",
               signed_of(node.memory_limit)},
              {"disk_space_available_limit_bytes", "Free disk space below which publishers are blocked.",
               signed_of(node.disk_free_min)},
              {"process_max_fds", "Maximum number of open file descriptors.", signed_of(node.files_max)}});
}

// Adds the metrics that /metrics and /metrics/per-object have in common.
void add_whole_node(metrics_text& out, const node_context& context, const http::node_summary& node) {
  const auto& figures = context.figures;
  const auto events = [&](node_event what) { return figures.count(what); };
  const std::string prefix = "rabbitmq_";
  add_churn(out, prefix, context);
  add_resources_used(out, prefix, node);
  add_resource_limits(out, prefix, node);
  add_gauges(out, prefix,
             {{"connections", "Connections that are open.", signed_of(node.connections)},
              {"channels", "Channels that are open.", signed_of(node.channels)},
              {"consumers", "Consumers.", signed_of(node.consumers)},
              {"queues", "Queues.", signed_of(node.queues)},
              {"alarms_memory_used_watermark", "1 while the memory alarm blocks publishers.",
               node.memory_alarm ? 1 : 0},
              {"alarms_free_disk_space_watermark", "1 while the disk alarm blocks publishers.",
               node.disk_alarm ? 1 : 0},
              {"unreachable_cluster_peers_count", "Nodes of the cluster that are unreachable.",
               signed_of(node.nodes_down)}});
  out.begin("rabbitmq_global_publishers", "gauge", "Channels that are open and have published.");
  out.add(value_of(figures.publishers.load(std::memory_order_relaxed)), {{"protocol", protocol}});
  out.begin("rabbitmq_global_consumers", "gauge", "Consumers.");
  out.add(node.consumers, {{"protocol", protocol}});
  add_counters(
      out, prefix,
      {{"global_messages_received_total", "Messages published by clients.", events(node_event::received)},
       {"global_messages_received_confirm_total", "Messages published on channels in confirm mode.",
        events(node_event::received_with_confirm)},
       {"global_messages_confirmed_total", "Messages confirmed.", context.counters.confirmed->value()},
       {"global_messages_routed_total", "Messages routed to queues, once for each queue.",
        events(node_event::routed)},
       {"global_messages_unroutable_returned_total", "Unroutable messages returned to the publisher.",
        events(node_event::returned)},
       {"global_messages_unroutable_dropped_total", "Unroutable messages dropped.",
        events(node_event::dropped)}},
      true);
  add_logins(out, node.logins);
  add_ways_out(out, figures);
  add_sizes(out, figures);
}

bool wants_family(const http::metrics_choice& chosen, std::string_view family) {
  return !chosen.is_detailed ||
         std::find(chosen.families.begin(), chosen.families.end(), family) != chosen.families.end();
}

void add_each_queue(metrics_text& out, const std::string& prefix,
                    const std::vector<http::queue_summary>& queues, const http::metrics_choice& chosen) {
  using queue = http::queue_summary;
  struct series {
    std::string_view family;
    const char *name, *type, *help;
    std::int64_t (*of)(const queue&);
  };
  // `passed` is in the order of http::queue_figure_names.
  constexpr series all[] = {
      {"queue_coarse_metrics", "queue_messages_ready", "gauge", "Messages ready for delivery.",
       [](const queue& q) { return static_cast<std::int64_t>(q.messages_ready); }},
      {"queue_coarse_metrics", "queue_messages_unacked", "gauge",
       "Messages delivered but not yet acknowledged.",
       [](const queue& q) { return static_cast<std::int64_t>(q.messages_unacknowledged); }},
      {"queue_coarse_metrics", "queue_messages", "gauge", "Ready and unacknowledged messages.",
       [](const queue& q) {
         return static_cast<std::int64_t>(q.messages_ready + q.messages_unacknowledged);
       }},
      {"queue_consumer_count", "queue_consumers", "gauge", "Consumers.",
       [](const queue& q) { return static_cast<std::int64_t>(q.consumers); }},
      {"queue_metrics", "queue_messages_ready_bytes", "gauge", "Total body size of ready messages.",
       [](const queue& q) { return static_cast<std::int64_t>(q.message_bytes); }},
      {"queue_metrics", "queue_process_memory_bytes", "gauge", "Memory used by the queue's messages.",
       [](const queue& q) { return static_cast<std::int64_t>(q.memory); }},
      {"queue_metrics", "queue_head_message_arrival_seconds", "gauge",
       "Arrival time of the message at the head of the queue, in Unix seconds; 0 if there is none.",
       [](const queue& q) { return q.head_since / 1000; }},
      {"queue_delivery_metrics", "queue_messages_published_total", "counter",
       "Messages published to the queue.", [](const queue& q) { return q.passed[0].value; }},
      {"queue_delivery_metrics", "queue_messages_delivered_ack_total", "counter",
       "Messages delivered to consumers with manual acknowledgement.",
       [](const queue& q) { return q.passed[1].value; }},
      {"queue_delivery_metrics", "queue_messages_delivered_total", "counter",
       "Messages delivered to consumers with automatic acknowledgement.",
       [](const queue& q) { return q.passed[2].value; }},
      {"queue_delivery_metrics", "queue_get_ack_total", "counter",
       "Messages fetched by basic.get with manual acknowledgement.",
       [](const queue& q) { return q.passed[3].value; }},
      {"queue_delivery_metrics", "queue_get_total", "counter",
       "Messages fetched by basic.get with automatic acknowledgement.",
       [](const queue& q) { return q.passed[4].value; }},
      {"queue_delivery_metrics", "queue_get_empty_total", "counter", "Calls of basic.get on an empty queue.",
       [](const queue& q) { return q.passed[5].value; }},
      {"queue_delivery_metrics", "queue_messages_acked_total", "counter", "Messages acknowledged.",
       [](const queue& q) { return q.passed[6].value; }},
      {"queue_delivery_metrics", "queue_messages_redelivered_total", "counter", "Messages redelivered.",
       [](const queue& q) { return q.passed[7].value; }}};
  for (const auto& each : all) {
    // RabbitMQ has the count of consumers in both families.
    const bool is_included = each.family == "queue_consumer_count" && wants_family(chosen, "queue_metrics");
    if (!wants_family(chosen, each.family) && !is_included) continue;
    out.begin(prefix + each.name, each.type, each.help);
    for (const auto& q : queues) out.add(value_of(each.of(q)), {{"vhost", q.vhost}, {"queue", q.name}});
  }
}

void add_types_and_ages(metrics_text& out, const std::string& prefix,
                        const std::vector<http::queue_summary>& queues, const http::metrics_choice& chosen,
                        std::int64_t now) {
  if (wants_family(chosen, "queue_coarse_metrics") || wants_family(chosen, "queue_metrics")) {
    out.begin(prefix + "queue_info", "gauge", "The type of each queue.");
    for (const auto& q : queues) {
      const auto type = q.type == "actor" ? std::string{type_names.back()} : "rabbit_" + q.type + "_queue";
      out.add(1, {{"vhost", q.vhost}, {"queue", q.name}, {"queue_type", type}, {"membership", "leader"}});
    }
  }
  if (wants_family(chosen, "queue_metrics")) {
    // A queue without a timestamp has no series: with 0, an alert on its age would fire.
    out.begin(prefix + "queue_head_message_timestamp", "gauge",
              "The timestamp property of the next message, in seconds since 1970.");
    for (const auto& q : queues) {
      if (q.head_timestamp != 0) out.add(value_of(q.head_timestamp), {{"vhost", q.vhost}, {"queue", q.name}});
    }
    out.begin("posthorn_queue_oldest_message_seconds", "gauge",
              "Age of the message at the head of the queue.");
    for (const auto& q : queues)
      out.add(q.head_since == 0 ? 0 : value_of(now - q.head_since) / 1000,
              {{"vhost", q.vhost}, {"queue", q.name}});
  }
  if (wants_family(chosen, "stream_consumer_metrics")) {
    out.begin(prefix + "stream_consumer_max_offset_lag", "gauge", "Offset lag of the slowest consumer.");
    for (const auto& q : queues) {
      if (q.stream) out.add(q.stream->lag_max, {{"vhost", q.vhost}, {"queue", q.name}});
    }
  }
}

void add_each_exchange(metrics_text& out, const std::string& prefix, const broker& running,
                       const std::vector<std::string>& vhosts) {
  out.begin(prefix + "exchange_messages_published_total", "counter", "Messages published to an exchange.");
  for (const auto& vhost : running.vhosts()) {
    if (!vhosts.empty() && std::find(vhosts.begin(), vhosts.end(), vhost->name()) == vhosts.end()) continue;
    vhost->snapshot()->for_each_exchange([&](const exchange_state& each) {
      if (each.is_hidden()) return;
      out.add(value_of(each.figures->numbers().front()),
              {{"vhost", vhost->name()}, {"exchange", each.definition.name}});
    });
  }
}

}  // namespace

std::string rabbitmq_metrics(const broker& running, const http::node_summary& node,
                             const std::string& cluster) {
  metrics_text out;
  add_identity(out, node, cluster, "aggregated");
  add_build(out);
  add_whole_node(out, running.context(), node);
  add_gauges(out, "rabbitmq_",
             {{"queue_messages_ready", "Messages ready for delivery.", signed_of(node.messages_ready)},
              {"queue_messages_unacked", "Messages delivered but not yet acknowledged.",
               signed_of(node.messages_unacknowledged)},
              {"queue_messages", "Ready and unacknowledged messages.",
               signed_of(node.messages_ready + node.messages_unacknowledged)},
              {"queue_consumers", "Consumers of queues.", signed_of(node.consumers)}});
  return out.text();
}

std::string rabbitmq_metrics_of_objects(const broker& running, const http::node_summary& node,
                                        const std::string& cluster,
                                        const std::vector<http::queue_summary>& queues,
                                        const http::metrics_choice& chosen) {
  metrics_text out;
  add_identity(out, node, cluster, chosen.is_detailed ? "detailed" : "per-object");
  add_build(out);
  const std::string prefix = chosen.is_detailed ? "rabbitmq_detailed_" : "rabbitmq_";
  if (chosen.is_detailed) {
    if (wants_family(chosen, "connection_churn_metrics")) add_churn(out, prefix, running.context());
    if (wants_family(chosen, "node_coarse_metrics")) add_resources_used(out, prefix, node);
    if (wants_family(chosen, "node_metrics")) add_resource_limits(out, prefix, node);
  } else {
    add_whole_node(out, running.context(), node);
  }
  add_each_queue(out, prefix, queues, chosen);
  add_types_and_ages(out, prefix, queues, chosen, running.context().now());
  if (wants_family(chosen, "exchange_metrics")) add_each_exchange(out, prefix, running, chosen.vhosts);
  return out.text();
}

}  // namespace posthorn
