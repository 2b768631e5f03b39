#include "cli/rabbitmq/rabbitmqctl_report.hpp"

#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/terminal.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <cstdint>
#include <iomanip>
#include <sstream>
#include <string_view>
#include <vector>

namespace posthorn {
namespace {

namespace json = boost::json;

using report_lines = std::vector<std::string>;

std::string report_section(std::string_view title, const report_lines& lines) {
  auto out = std::string{title} + "\n\n";
  for (const auto& line : lines) out += printable(line) + '\n';
  return out + (lines.empty() ? "(none)\n\n" : "\n");
}

template <class Line>
report_lines line_for_each(const json::array& entries, const Line& line) {
  report_lines out;
  for (const auto& each : entries) out.push_back(line(each));
  return out;
}

// For an object whose keys are the names of nodes.
template <class Line>
report_lines line_for_each_node(const json::value& by_node, const Line& line) {
  report_lines out;
  if (!by_node.is_object()) return out;
  for (const auto& each : by_node.get_object())
    out.push_back(line(std::string{std::string_view{each.key()}}, each.value()));
  return out;
}

std::string size_in_unit(std::uint64_t bytes, const std::string& unit) {
  const double factor = unit.starts_with('t')   ? 1e12
                        : unit.starts_with('g') ? 1e9
                        : unit.starts_with('m') ? 1e6
                        : unit.starts_with('k') ? 1e3
                                                : 1;
  std::ostringstream out;
  out << std::fixed << std::setprecision(unit.starts_with('b') ? 0 : 4) << static_cast<double>(bytes) / factor
      << ' ' << unit;
  return out.str();
}

std::string alarm_line(const json::value& alarm) {
  return (text_at(alarm, "resource") == "disk" ? "Free disk space" : "Memory") +
         (" alarm on node " + text_at(alarm, "node"));
}

std::string listener_line(const json::value& one) {
  return text_at(one, "interface") + ", port: " + cell_of(part(one, "port")) +
         ", protocol: " + text_at(one, "protocol") + ", purpose: " + text_at(one, "purpose");
}

}  // namespace

std::string node_report(const json::value& status, const std::string& node, const std::string& unit) {
  const auto field = [&](std::string_view key) { return cell_of(part(status, key)); };
  const auto size = [&](std::string_view key) { return size_in_unit(number_at(status, key), unit); };
  const auto total = [&](std::string_view key) { return cell_of(part(part(status, "totals"), key)); };
  report_lines plugins{"Enabled plugins:", ""};
  for (const auto& each : items_at(status, "active_plugins")) plugins.push_back(" * " + cell_of(each));
  const auto used = number_at(part(part(status, "memory"), "total"), "rss");
  return report_section(
             "Runtime",
             {"OS PID: " + field("pid"), "OS: " + field("os"), "Uptime (seconds): " + field("uptime"),
              "Is under maintenance?: " + field("is_under_maintenance"),
              "Product name: " + field("product_name"), "Product version: " + field("product_version"),
              "RabbitMQ version: " + field("rabbitmq_version"), "Node name: " + node}) +
         report_section("Plugins", plugins) +
         report_section("Data directory", {"Node data directory: " + field("data_directory")}) +
         report_section("Alarms", line_for_each(items_at(status, "alarms"), alarm_line)) +
         report_section("Memory",
                        {"Total memory used: " + size_in_unit(used, unit),
                         "Memory high watermark setting: " + size("vm_memory_high_watermark_limit") +
                             ", computed to: " + size("vm_memory_high_watermark_limit")}) +
         report_section("Free Disk Space", {"Low free disk space watermark: " + size("disk_free_limit"),
                                            "Free disk space: " + size("disk_free")}) +
         report_section("Totals", {"Connection count: " + total("connection_count"),
                                   "Queue count: " + total("queue_count"),
                                   "Virtual host count: " + total("virtual_host_count")}) +
         report_section("Listeners", line_for_each(items_at(status, "listeners"), [](const json::value& one) {
                          return "Interface: " + listener_line(one);
                        }));
}

std::string cluster_report(const json::value& status) {
  const auto version = [](const std::string& node, const json::value& its) {
    return node + ": RabbitMQ " + text_at(its, "rabbitmq_version") + " on Erlang " +
           text_at(its, "erlang_version");
  };
  const auto labelled = [](const char* label) {
    return [label](const std::string& node, const json::value& its) {
      return "Node: " + node + ", " + label + ": " + cell_of(its);
    };
  };
  const auto flag = [](const json::value& one) {
    return "Flag: " + text_at(one, "name") + ", state: " + text_at(one, "state");
  };
  report_lines listeners;
  for (const auto& node : items_at(status, "running_nodes")) {
    for (const auto& one : items_at(part(status, "listeners"), cell_of(node)))
      listeners.push_back("Node: " + cell_of(node) + ", interface: " + listener_line(one));
  }
  return report_section("Basics", {"Cluster name: " + text_at(status, "cluster_name")}) +
         report_section("Disk Nodes", line_for_each(items_at(status, "disk_nodes"), cell_of)) +
         report_section("Running Nodes", line_for_each(items_at(status, "running_nodes"), cell_of)) +
         report_section("Versions", line_for_each_node(part(status, "versions"), version)) +
         report_section("CPU Cores",
                        line_for_each_node(part(status, "cpu_cores"), labelled("available CPU cores"))) +
         report_section("Maintenance status",
                        line_for_each_node(part(status, "maintenance_status"), labelled("status"))) +
         report_section("Alarms", line_for_each(items_at(status, "alarms"), alarm_line)) +
         report_section("Network Partitions", {}) + report_section("Listeners", listeners) +
         report_section("Feature flags", line_for_each(items_at(status, "feature_flags"), flag));
}

}  // namespace posthorn
