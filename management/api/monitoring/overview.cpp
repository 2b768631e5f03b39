// The node at a glance, and as a member of its cluster.
#include "base/version.hpp"
#include "mailbox/routing/exchange_type.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/topology_request.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// Some clients refuse an answer without a version of Erlang; there is none here.
constexpr std::string_view no_erlang = "none";

constexpr std::string_view rates_mode = "basic";

node_summary with_other_nodes(const call& asked, node_summary all) {
  for (const auto& member : other_members(asked)) {
    if (!member.report) continue;
    const auto& its = member.report->totals;
    all.connections += its.connections;
    all.channels += its.channels;
    all.consumers += its.consumers;
    all.messages_ready += its.messages_ready;
    all.messages_unacknowledged += its.messages_unacknowledged;
    all.ready_rate += its.ready_rate;
    all.unacknowledged_rate += its.unacknowledged_rate;
    for (std::size_t i = 0; i < all.passed.size(); ++i) all.passed[i] += its.passed[i];
    for (std::size_t i = 0; i < all.churn.size(); ++i) all.churn[i] += its.churn[i];
    for (const auto& listener : its.listeners) all.listeners.emplace_back(listener).node = member.name;
  }
  return all;
}

node_summary node_as_seen_by(const call& asked) {
  if (asked.who->may_monitor()) return with_other_nodes(asked, asked.node.broker.overview(nullptr));
  return asked.node.broker.overview([&](std::string_view vhost) { return asked.may_see(vhost); });
}

json::array exchange_types_shown() {
  json::array out;
  for (const auto type : exchange_types) {
    out.push_back({{"name", text_of(to_string(type))}, {"description", ""}, {"enabled", true}});
    if (type == exchange_type::federation_upstream) out.back().as_object()["internal_purpose"] = "federation";
  }
  return out;
}

json::array listeners_of(const node_summary& node) {
  json::array out;
  for (const auto& each : node.listeners) {
    out.push_back({{"node", text_of(each.node.empty() ? node.name : each.node)},
                   {"protocol", text_of(each.protocol)},
                   {"ip_address", text_of(each.address)},
                   {"port", each.port},
                   {"tls", each.protocol.ends_with("/ssl") || each.protocol.starts_with("https")},
                   {"socket_opts", json::object{}}});
  }
  return out;
}

// Where the management interface is. Here, ports are texts.
json::array contexts_of(const node_summary& node) {
  json::array out;
  for (const auto& each : node.listeners) {
    if (!each.protocol.starts_with("http") || each.protocol.find("/web-") != std::string::npos) continue;
    out.push_back({{"description", "Posthorn"},
                   {"node", text_of(each.node.empty() ? node.name : each.node)},
                   {"path", "/"},
                   {"ip", text_of(each.address)},
                   {"port", text_of(std::to_string(each.port))}});
  }
  return out;
}

json::object figures_as_json(std::span<const rated_counter_name> names,
                             std::span<const rated_counter> figures) {
  json::object out;
  for (std::size_t i = 0; i < names.size(); ++i) add_figure(out, names[i], figures[i]);
  return out;
}

void add_versions(json::object& out) {
  out["rabbitmq_version"] = compatible_version;
  out["erlang_version"] = no_erlang;
  out["erlang_full_version"] = no_erlang;
}

response no_node(const call& asked) { return error_response(404, no_such_node(asked, asked["node"])); }

json::array cluster_links_of(const call& asked) {
  json::array out;
  const auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return out;
  for (const auto& link : cluster->own_links()) {
    const auto colon = link.address.rfind(':');
    const auto port = whole_number("port", link.address.substr(colon + 1), 0, 65535);
    const json::object bytes{{"send_bytes", link.bytes_sent}, {"recv_bytes", link.bytes_received}};
    auto& one = out.emplace_back(bytes).get_object();
    one["name"] = text_of(link.peer);
    one["peer_addr"] = text_of(link.address.substr(0, colon));
    one["peer_port"] = port ? *port : 0;
    one["stats"] = bytes;
  }
  return out;
}

// The memory and disk that the node has, and uses.
void add_resources(json::object& out, const node_summary& node) {
  out["uptime"] = node.uptime_ms;
  out["mem_used"] = node.memory_used;
  out["mem_limit"] = node.memory_limit;
  out["mem_alarm"] = node.memory_alarm;
  out["disk_free"] = node.disk_free;
  out["disk_free_limit"] = node.disk_free_min;
  out["disk_free_alarm"] = node.disk_alarm;
  out["store_used"] = node.store_used;
}

json::object member_of_cluster(const call& asked, const node_summary& node) {
  json::object out;
  out["name"] = text_of(node.name);
  out["type"] = "disc";
  out["running"] = true;
  out["being_drained"] = asked.node.cluster != nullptr && asked.node.cluster->own_service().is_drained;
  out["partitions"] = json::array{};
  out["cluster_links"] = cluster_links_of(asked);
  add_versions(out);
  add_resources(out, node);
  out["os_pid"] = text_of(std::to_string(node.process_id));
  out["processors"] = node.processors;
  out["run_queue"] = 0;
  out["fd_used"] = node.files_open;
  out["fd_total"] = node.files_max;
  // As in RabbitMQ 4.3, sockets count as files.
  out["sockets_used"] = 0;
  out["sockets_total"] = 0;
  // Processes are actors here, and have no limit: monitoring divides by this number.
  out["proc_used"] = node.actors;
  out["proc_total"] = 1'000'000'000;
  out["rates_mode"] = rates_mode;
  out["enabled_plugins"] = json::array{"rabbitmq_management", "rabbitmq_prometheus"};
  out["applications"] = json::array{json::object{
      {"name", "posthorn"}, {"description", "Posthorn"}, {"version", text_of(node.product_version)}}};
  out["exchange_types"] = exchange_types_shown();
  out["contexts"] = contexts_of(node);
  out["db_dir"] = text_of(node.data_directory);
  out["auth_mechanisms"] =
      json::array{json::object{{"name", "PLAIN"}, {"description", ""}, {"enabled", true}},
                  json::object{{"name", "AMQPLAIN"}, {"description", ""}, {"enabled", true}}};
  out["log_files"] = json::array{"<stderr>"};
  for (auto& [name, value] : figures_as_json(churn_names, node.churn)) out[name] = std::move(value);
  return out;
}

}  // namespace

namespace {

json::object overview_as_json(const call& asked, const node_summary& node) {
  const bool sees_all = asked.who->may_monitor();
  json::object totals;
  const auto count = [&](const rated_counter_name& name, std::uint64_t value, double rate) {
    add_figure(totals, name, {static_cast<std::int64_t>(value), rate});
  };
  const auto ready_rate = sees_all ? node.ready_rate : 0, held_rate = sees_all ? node.unacknowledged_rate : 0;
  count({"messages", "messages_details"}, node.messages_ready + node.messages_unacknowledged,
        ready_rate + held_rate);
  count({"messages_ready", "messages_ready_details"}, node.messages_ready, ready_rate);
  count({"messages_unacknowledged", "messages_unacknowledged_details"}, node.messages_unacknowledged,
        held_rate);
  json::object objects;
  objects["connections"] = node.connections;
  objects["channels"] = node.channels;
  objects["consumers"] = node.consumers;
  objects["exchanges"] = node.exchanges;
  objects["queues"] = node.queues;
  json::object out;
  out["product_name"] = "Posthorn";
  out["product_version"] = text_of(node.product_version);
  out["management_version"] = compatible_version;
  add_versions(out);
  out["cluster_name"] = text_of(cluster_name_of(asked));
  out["cluster_tags"] = json::object{};
  out["node_tags"] = json::object{};
  out["object_totals"] = std::move(objects);
  out["queue_totals"] = std::move(totals);
  out["exchange_types"] = exchange_types_shown();
  out["rates_mode"] = rates_mode;
  out["disable_stats"] = false;
  out["enable_queue_totals"] = false;
  out["is_op_policy_updating_enabled"] = true;
  out["statistics_db_event_queue"] = 0;
  out["default_queue_type"] = "classic";
  // Messages and connections of everybody are for those who watch the node.
  json::object passed;
  if (sees_all) add_figures(passed, node_figure_names, node.passed);
  out["message_stats"] = std::move(passed);
  out["churn_rates"] = sees_all ? figures_as_json(churn_names, node.churn) : json::object{};
  if (!sees_all) return out;
  out["node"] = text_of(node.name);
  out["listeners"] = listeners_of(node);
  out["contexts"] = contexts_of(node);
  add_resources(out, node);
  return out;
}

}  // namespace

void show_overview(const call& asked, const responder& answer) {
  auto shown = overview_as_json(asked, node_as_seen_by(asked));
  if (asked.who->may_monitor() || asked.node.clients == nullptr) return answer(json_response(shown));
  // Others see their own connections, also in numbers.
  asked.node.clients->list_clients([answer, shown = std::move(shown),
                                    user = asked.account()](const std::vector<client_report>& all) mutable {
    std::size_t connections = 0, channels = 0;
    for (const auto& each : all) {
      if (account_of(each) != user) continue;
      ++connections;
      channels += each.channels.size();
    }
    auto& totals = shown["object_totals"].get_object();
    totals["connections"] = connections;
    totals["channels"] = channels;
    answer(json_response(shown));
  });
}

response list_nodes(const call& asked) {
  return object_list(asked.request.query, {member_of_cluster(asked, asked.node.broker.overview(nullptr))});
}

namespace {

// In bytes, or in per cent of the whole.
json::object memory_of(const node_summary& node, bool is_relative) {
  const auto whole = std::max<std::uint64_t>(1, node.memory_used);
  const auto part = [&](std::uint64_t bytes) { return is_relative ? bytes * 100 / whole : bytes; };
  const auto known = node.messages_memory + node.publishes_memory;
  json::object out;
  // What only Erlang has takes nothing here. Tools want to see it all the same.
  for (const char* none : {"allocated_unused",
                           "atom",
                           "binary",
                           "code",
                           "connection_channels",
                           "connection_other",
                           "connection_writers",
                           "metadata_store",
                           "metadata_store_ets",
                           "metrics",
                           "mgmt_db",
                           "mnesia",
                           "msg_index",
                           "other_ets",
                           "other_system",
                           "plugins",
                           "quorum_ets",
                           "quorum_queue_dlx_procs",
                           "quorum_queue_procs",
                           "reserved_unallocated",
                           "stream_queue_coordinator_procs",
                           "stream_queue_procs",
                           "stream_queue_replica_reader_procs"}) {
    out[none] = 0;
  }
  out["queue_procs"] = part(node.messages_memory);
  out["connection_readers"] = part(node.publishes_memory);
  out["other_proc"] = part(node.memory_used - std::min(known, node.memory_used));
  if (is_relative) {
    out["total"] = 100;
    return out;
  }
  out["total"] = json::object{{"rss", whole}, {"allocated", whole}, {"erlang", whole}};
  out["strategy"] = "rss";
  return out;
}

response memory_response(const call& asked, bool is_relative) {
  const auto node = asked.node.broker.overview(nullptr);
  if (asked["node"] != node.name) return no_node(asked);
  return json_response(json::object{{"memory", memory_of(node, is_relative)}});
}

}  // namespace

response show_node(const call& asked) {
  const auto name = asked.node.broker.node_name();
  if (asked["node"] != name) return no_node(asked);
  const auto node = asked.node.broker.overview(nullptr);
  auto out = member_of_cluster(asked, node);
  if (has_flag(asked, "memory")) out["memory"] = memory_of(node, false);
  return json_response(out);
}

response show_memory(const call& asked) { return memory_response(asked, false); }
response show_memory_in_percent(const call& asked) { return memory_response(asked, true); }

// Counters go on: they are what monitoring takes the difference of.
response forget_samples(const call& asked) {
  const auto name = asked.node.broker.node_name();
  if (const auto* const node = asked.find("node"); node != nullptr && *node != name) return no_node(asked);
  if (asked.samples != nullptr) asked.samples->clear();
  return done();
}

response show_cluster_name(const call& asked) {
  return json_response(json::object{{"name", text_of(cluster_name_of(asked))}});
}

response list_nothing(const call&) { return json_response(json::array{}); }

// Everything that this version can do is on.
response enable_feature(const call&) { return done(); }

response show_settings(const call& asked) {
  return {200, "text/plain; charset=utf-8", asked.node.broker.settings_text(), {}};
}

response show_node_settings(const call& asked) {
  return asked["node"] == asked.node.broker.node_name() ? show_settings(asked) : no_node(asked);
}

response show_node_metrics(const call& asked) {
  return asked["node"] == asked.node.broker.node_name() ? show_metrics(asked) : no_node(asked);
}

}  // namespace posthorn::http
