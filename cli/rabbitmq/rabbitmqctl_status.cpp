#include "cli/rabbitmq/rabbitmqctl_status.hpp"

#include "base/answer_field.hpp"
#include "cli/rabbitmq/feature_flags.hpp"
#include "cli/rabbitmq/rabbitmqctl_report.hpp"

#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <string>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

namespace json = boost::json;

std::string_view purpose_of(std::string_view protocol) {
  if (protocol == "amqp") return "AMQP 0-9-1 and AMQP 1.0";
  if (protocol == "amqp/ssl") return "AMQP 0-9-1 and AMQP 1.0 over TLS";
  if (protocol == "http/web-amqp") return "AMQP 1.0 over WebSockets";
  if (protocol == "https/web-amqp") return "AMQP 1.0 over WebSockets with TLS";
  if (protocol == "zmtp") return "ZeroMQ";
  if (protocol == "kafka") return "Kafka";
  if (protocol == "kafka/ssl") return "Kafka over TLS";
  if (protocol == "mqtt") return "MQTT";
  if (protocol == "mqtt/ssl") return "MQTT over TLS";
  if (protocol == "http/web-mqtt") return "MQTT over WebSockets";
  if (protocol == "https/web-mqtt") return "MQTT over WebSockets with TLS";
  if (protocol == "stomp") return "STOMP";
  if (protocol == "stomp/ssl") return "STOMP over TLS";
  if (protocol == "http/web-stomp") return "STOMP over WebSockets";
  if (protocol == "https/web-stomp") return "STOMP over WebSockets with TLS";
  if (protocol == "https") return "HTTP API over TLS (HTTPS)";
  return protocol == "http/prometheus" ? "Prometheus exporter API over HTTP" : "HTTP API";
}

json::array alarms_of(const json::value& node) {
  json::array out;
  const auto is_raised = [&](std::string_view key) {
    const auto& value = part(node, key);
    return value.is_bool() && value.get_bool();
  };
  for (const auto& [key, resource] :
       {std::pair{"mem_alarm", "memory"}, std::pair{"disk_free_alarm", "disk"}}) {
    if (is_raised(key))
      out.push_back(
          json::object{{"node", text_at(node, "name")}, {"type", "resource_limit"}, {"resource", resource}});
  }
  return out;
}

json::object status_of(const json::value& overview, const json::value& node, const json::value& memory,
                       std::size_t vhosts) {
  const auto& totals = part(overview, "object_totals");
  json::object out;
  out["pid"] = std::stoll('0' + text_at(node, "os_pid"));
  out["os"] = "Linux";
  out["uptime"] = number_at(node, "uptime") / 1000;
  out["memory"] = memory;
  out["processes"] = json::object{{"used", part(node, "proc_used")}, {"limit", part(node, "proc_total")}};
  out["run_queue"] = part(node, "run_queue");
  out["tags"] = json::array{};
  out["alarms"] = alarms_of(node);
  out["listeners"] = compat_listeners(overview);
  out["product_name"] = part(overview, "product_name");
  out["product_version"] = part(overview, "product_version");
  out["rabbitmq_version"] = part(overview, "rabbitmq_version");
  out["erlang_version"] = part(overview, "erlang_version");
  out["is_under_maintenance"] = part(node, "being_drained");
  out["active_plugins"] = part(node, "enabled_plugins");
  out["data_directory"] = part(node, "db_dir");
  out["log_files"] = part(node, "log_files");
  out["vm_memory_calculation_strategy"] = part(memory, "strategy");
  out["vm_memory_high_watermark_setting"] = json::object{{"absolute", part(node, "mem_limit")}};
  out["vm_memory_high_watermark_limit"] = part(node, "mem_limit");
  out["disk_free_limit"] = part(node, "disk_free_limit");
  out["disk_free"] = part(node, "disk_free");
  out["totals"] = json::object{{"connection_count", part(totals, "connections")},
                               {"queue_count", part(totals, "queues")},
                               {"virtual_host_count", vhosts}};
  return out;
}

json::array listeners_on(const json::value& overview, const std::string& node) {
  json::array out;
  for (const auto& each : items_at(overview, "listeners")) {
    if (text_at(each, "node") != node) continue;
    const auto protocol = text_at(each, "protocol");
    out.push_back(json::object{{"node", part(each, "node")},
                               {"port", part(each, "port")},
                               {"protocol", protocol},
                               {"interface", part(each, "ip_address")},
                               {"purpose", purpose_of(protocol)}});
  }
  return out;
}

json::object cluster_status_of(const json::value& overview, const json::array& nodes) {
  json::object out;
  out["cluster_name"] = part(overview, "cluster_name");
  for (const char* key : {"cluster_tags", "disk_nodes", "running_nodes", "alarms"}) out[key].emplace_array();
  for (const char* key : {"partitions", "listeners", "cpu_cores", "maintenance_status", "versions"})
    out[key].emplace_object();
  out["feature_flags"] = compat_feature_flags();
  for (const auto& node : nodes) {
    const auto name = text_at(node, "name");
    out["disk_nodes"].get_array().push_back(part(node, "name"));
    if (part(node, "running") == false) continue;
    out["running_nodes"].get_array().push_back(part(node, "name"));
    for (const auto& alarm : alarms_of(node)) out["alarms"].get_array().push_back(alarm);
    out["listeners"].get_object()[name] = listeners_on(overview, name);
    out["cpu_cores"].get_object()[name] = part(node, "processors");
    out["maintenance_status"].get_object()[name] =
        part(node, "being_drained") == true ? "under maintenance" : "not under maintenance";
    out["versions"].get_object()[name] = json::object{{"rabbitmq_name", part(overview, "product_name")},
                                                      {"rabbitmq_version", part(node, "rabbitmq_version")},
                                                      {"erlang_version", part(node, "erlang_version")}};
  }
  return out;
}

// Gives the node that is asked, which need not be the first of its cluster.
result<json::value> the_node(const command_context& context) {
  const auto nodes = http_get_list(context.access, "/api/nodes");
  if (!nodes) return nodes.error();
  if (nodes->size() == 1) return nodes->front();
  const auto overview = http_get_json(context.access, "/api/overview");
  if (!overview) return overview.error();
  return http_get_json(context.access, "/api/nodes/" + percent_encoded(text_at(*overview, "node")));
}

std::string heading_of(const std::string& what, const command_context& context, const json::value& overview) {
  return context.is_quiet ? "" : what + " of node " + printable(text_at(overview, "node")) + " ...\n";
}

}  // namespace

json::array compat_listeners(const json::value& overview) {
  return listeners_on(overview, text_at(overview, "node"));
}

result<json::value> compat_memory(const command_context& context) {
  const auto node = the_node(context);
  if (!node) return node.error();
  const auto answer =
      http_get_json(context.access, "/api/nodes/" + percent_encoded(text_at(*node, "name")) + "/memory");
  if (!answer) return answer.error();
  return part(*answer, "memory");
}

exit_code print_rabbitmqctl_status(const command_context& context, bool is_of_cluster,
                                   const std::optional<std::string>& text_unit) {
  const auto overview = http_get_json(context.access, "/api/overview");
  if (!overview) return context.fail(overview.error());
  if (is_of_cluster) {
    const auto nodes = http_get_list(context.access, "/api/nodes");
    if (!nodes) return context.fail(nodes.error());
    const json::value all = cluster_status_of(*overview, *nodes);
    context.out << (text_unit ? heading_of("Cluster status", context, *overview) + cluster_report(all)
                              : json::serialize(all) + '\n');
    return exit_code::ok;
  }
  const auto node = the_node(context);
  if (!node) return context.fail(node.error());
  const auto memory = compat_memory(context);
  if (!memory) return context.fail(memory.error());
  const auto vhosts = http_get_list(context.access, "/api/vhosts?columns=name");
  if (!vhosts) return context.fail(vhosts.error());
  const json::value all = status_of(*overview, *node, *memory, vhosts->size());
  context.out << (text_unit ? heading_of("Status", context, *overview) +
                                  node_report(all, text_at(*overview, "node"), *text_unit)
                            : json::serialize(all) + '\n');
  return exit_code::ok;
}

}  // namespace posthorn
