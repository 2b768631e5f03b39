// Whether the node can do its work, for load balancers and monitoring.
//
//   GET /healthz   200 "ok", or 503 with the reason. Further lines say why publishers have to wait, and which problems there are
//   GET /api/problems   what is wrong, the worst first: code, path, reason, remedy, since (ms since 1970, or null), count
//   GET /api/health/history?from=MS   the node's figures of the last 24 hours
//   GET /metrics   Prometheus text; /metrics/per-object and /metrics/detailed?family=… have series for each queue
//   GET /api/health/checks/alarms, …/local-alarms   as RabbitMQ: 200, or 503 with the alarms that are raised
//   GET /api/health/checks/metadata-store/initialized and alike, /api/aliveness-test/VHOST, /api/healthchecks/node   200, or 503 with the reason
#include "access/pattern.hpp"
#include "base/letter_case.hpp"
#include "base/version.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/health_steps.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/open_metrics.hpp"
#include "management/api/topics/group_lag.hpp"
#include "management/views/durable_view.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {

namespace json = boost::json;

namespace {

// 503 with the reason; nothing: the node does its work.
std::optional<response> failure_of(const broker_view& broker) {
  auto reason = broker.unhealthy_reason();
  if (!reason) reason = broker.unkept_reason();
  if (!reason) return std::nullopt;
  return json_response(json::object{{"status", "failed"}, {"reason", text_of(*reason)}}, 503);
}

}  // namespace

response show_health(const call& asked) {
  const auto& broker = asked.node.broker;
  if (auto failed = failure_of(broker)) return std::move(*failed);
  // An alarm does not make the node unhealthy: consumers can still be served, and they are what ends it.
  std::string text = "ok\n";
  for (const auto& alarm : asked.node.alarms.list_alarms()) {
    if (alarm.is_low || alarm.is_by_hand) text += "publishers are blocked: low on " + alarm.resource + '\n';
  }
  // Anybody may read this, so that it has neither names nor reasons.
  std::map<std::string, std::uint64_t> counts;
  for (const auto& one : broker.list_actor_problems()) {
    if (one.code != "memory" && one.code != "disk") {
      counts[one.code] += one.count;
    } else if (!one.node.empty()) {
      text += "publishers are blocked: another node is low on " + one.code + '\n';
    }
  }
  for (const auto& [code, count] : counts)
    text += "problem: " + code + ' ' + std::to_string(count) + " (see `posthorn status` for details)\n";
  return {200, "text/plain; charset=utf-8", std::move(text), {}};
}

response show_health_history(const call& asked) {
  const auto from =
      whole_number("from", parameter_in(asked.request.query, "from").value_or("0"), 0, INT64_MAX);
  if (!from) return error_response(from.error());
  const auto step = health_step_in(asked.request.query);
  if (!step) return error_response(step.error());
  auto columns = asked.node.broker.health_since(static_cast<std::int64_t>(*from));
  if (*step == 0) return json_response(columns);
  std::vector<json::value> nodes;
  nodes.emplace_back(std::move(columns));
  return json_response(health_in_steps(nodes, *step));
}

response list_problems(const call& asked) {
  json::array all;
  for (const auto& one : asked.node.broker.list_problems()) {
    all.push_back(json::object{{"code", one.code},
                               {"path", text_of(one.path)},
                               {"reason", text_of(one.reason)},
                               {"remedy", text_of(one.remedy)},
                               {"since", one.since == 0 ? json::value(nullptr) : json::value(one.since)},
                               {"count", one.count}});
    if (!one.vhost.empty()) all.back().get_object()["vhost"] = text_of(one.vhost);
    if (!one.node.empty()) all.back().get_object()["node"] = text_of(one.node);
  }
  return json_response(all);
}

response show_metrics(const call& asked) {
  const auto* const durable = asked.node.durable;
  return metrics_response(asked.request,
                          asked.node.broker.metrics() + (durable != nullptr ? durable->metrics() : ""));
}

void show_metrics_of_queues(const call& asked, const responder& answer) {
  answer_with_group_metrics(asked, {}, asked.node.broker.metrics_of_queues({}), answer);
}

// ?family=queue_coarse_metrics&family=queue_consumer_count&vhost=/&queue=REGEX
void show_detailed_metrics(const call& asked, const responder& answer) {
  const auto parameters = parse_query(asked.request.query);
  if (!parameters) return answer(error_response(parameters.error()));
  metrics_choice wanted{.is_detailed = true};
  for (const auto& [name, value] : *parameters) {
    if (name == "family") wanted.families.push_back(value);
    if (name == "vhost") wanted.vhosts.push_back(value);
    if (name != "queue") continue;
    auto fits = pattern::compile(value);
    if (!fits) return answer(error_response(fits.error()));
    wanted.chosen = [fits = std::move(*fits)](std::string_view queue) { return fits.matches(queue); };
  }
  answer_with_group_metrics(asked, wanted, asked.node.broker.metrics_of_queues(wanted), answer);
}

namespace {

response checked_alarms(const call& asked, const std::vector<member_summary>& others,
                        std::string_view reason) {
  json::array raised;
  const auto add = [&](const std::string& node, const std::string& what) {
    raised.push_back(
        json::object{{"node", text_of(node)}, {"resource", text_of(what == "disk" ? "disk space" : what)}});
  };
  for (const auto& alarm : asked.node.alarms.list_alarms()) {
    if (alarm.is_low || alarm.is_by_hand) add(asked.node.broker.node_name(), alarm.resource);
  }
  for (const auto& member : others) {
    for (const auto& alarm : member.alarms) add(member.name, alarm);
  }
  if (raised.empty()) return json_response(json::object{{"status", "ok"}});
  return json_response(
      json::object{{"status", "failed"}, {"reason", text_of(reason)}, {"alarms", std::move(raised)}}, 503);
}

}  // namespace

response check_service(const call& asked) {
  if (auto failed = failure_of(asked.node.broker)) return std::move(*failed);
  return json_response(json::object{{"status", "ok"}});
}

response check_vhosts(const call& asked) {
  // A virtual host, its topology, and the supervisors of its queues and exchanges: without one of them it serves nobody.
  const auto parts = asked.node.actors.list_actors("/vhosts", 2, SIZE_MAX, SIZE_MAX);
  if (!parts) return error_response(parts.error());
  std::set<std::string> down;
  for (const auto& part : *parts) {
    const auto path = path_segments(part.path);
    if (part.state == "failed" && path && path->size() > 1) down.insert((*path)[1]);
  }
  if (down.empty()) return check_service(asked);
  std::erase_if(down, [&asked](const std::string& vhost) { return !asked.may_see(vhost); });
  return json_response(json::object{{"status", "failed"},
                                    {"reason", "Some virtual hosts are down"},
                                    {"virtual-hosts", list_of({down.begin(), down.end()})}},
                       503);
}

namespace {

// By the names that people know them by: "amqp091", "amqps", "ui".
std::string_view protocol_called(std::string_view name) {
  constexpr std::pair<std::string_view, std::string_view> known[] = {{"amqp091", "amqp"},
                                                                     {"amqp0.9.1", "amqp"},
                                                                     {"amqp-0-9-1", "amqp"},
                                                                     {"amqp10", "amqp"},
                                                                     {"amqp1.0", "amqp"},
                                                                     {"amqp1_0", "amqp"},
                                                                     {"amqp10/ssl", "amqp/ssl"},
                                                                     {"web-amqp", "http/web-amqp"},
                                                                     {"web_amqp", "http/web-amqp"},
                                                                     {"web-amqp/ssl", "https/web-amqp"},
                                                                     {"zeromq", "zmtp"},
                                                                     {"amqps", "amqp/ssl"},
                                                                     {"amqp091/ssl", "amqp/ssl"},
                                                                     {"kafkas", "kafka/ssl"},
                                                                     {"mqtts", "mqtt/ssl"},
                                                                     {"stomps", "stomp/ssl"},
                                                                     {"web-mqtt", "http/web-mqtt"},
                                                                     {"web_mqtt", "http/web-mqtt"},
                                                                     {"web-mqtt/ssl", "https/web-mqtt"},
                                                                     {"web-stomp", "http/web-stomp"},
                                                                     {"web_stomp", "http/web-stomp"},
                                                                     {"web-stomp/ssl", "https/web-stomp"},
                                                                     {"management", "http"},
                                                                     {"ui", "http"},
                                                                     {"http-api", "http"},
                                                                     {"management/ssl", "https"},
                                                                     {"http/ssl", "https"},
                                                                     {"prometheus", "http/prometheus"}};
  for (const auto& [other, own] : known) {
    if (is_same(name, other)) return own;
  }
  return name;
}

response no_listener(json::object found) {
  found["status"] = "failed";
  found["reason"] = "No active listener";
  return json_response(found, 503);
}

}  // namespace

response check_port(const call& asked) {
  const auto port = whole_number("port", asked["port"], 1, 65535);
  if (!port) return error_response(port.error());
  json::array ports;
  bool is_there = false;
  for (const auto& each : asked.node.broker.overview(nullptr).listeners) {
    ports.push_back(each.port);
    is_there = is_there || each.port == *port;
  }
  if (is_there) return json_response(json::object{{"status", "ok"}, {"port", *port}});
  return no_listener({{"missing", *port}, {"ports", std::move(ports)}});
}

response check_protocols(const call& asked) {
  std::set<std::string> there;
  for (const auto& each : asked.node.broker.overview(nullptr).listeners) there.insert(each.protocol);
  json::array missing;
  for (std::string_view left = asked["protocols"]; !left.empty();) {
    const auto end = std::min(left.find(','), left.size());
    const auto one = left.substr(0, end);
    left.remove_prefix(std::min(end + 1, left.size()));
    if (!there.contains(std::string{protocol_called(one)})) missing.push_back(text_of(one));
  }
  if (missing.empty())
    return json_response(
        json::object{{"status", "ok"}, {"protocols", list_of({there.begin(), there.end()})}});
  return no_listener({{"missing", std::move(missing)}, {"protocols", list_of({there.begin(), there.end()})}});
}

response check_certificate(const call& asked) {
  constexpr std::pair<std::string_view, int> units[] = {
      {"days", 1}, {"weeks", 7}, {"months", 30}, {"years", 365}};
  const auto count = whole_number("within", asked["within"], 0, 100'000);
  const auto* const unit = std::find_if(std::begin(units), std::end(units), [&](const auto& each) {
    return asked["unit"] == each.first || asked["unit"] + 's' == each.first;
  });
  if (!count) return error_response(count.error());
  if (unit == std::end(units))
    return error_response(400, "the unit must be days, weeks, months or years, not '" + asked["unit"] + "'");
  const auto left = asked.node.broker.overview(nullptr).certificate_days;
  if (!left || *left > static_cast<int>(*count) * unit->second)
    return json_response(json::object{{"status", "ok"}});
  const auto reason = "the node's certificate " +
                      (*left < 0 ? "has expired" : "expires in " + std::to_string(*left) + " days");
  return json_response(
      json::object{{"status", "failed"},
                   {"reason", text_of(reason)},
                   {"expired", json::array{json::object{{"node", text_of(asked.node.broker.node_name())}}}}},
      503);
}

response show_version(const call&) {
  return {200, "application/json", '"' + std::string{compatible_version} + '"', {}};
}

response check_alarms(const call& asked) {
  return checked_alarms(asked, other_members(asked), "There are alarms in effect in the cluster");
}

response check_local_alarms(const call& asked) {
  return checked_alarms(asked, {}, "There are alarms in effect on the node");
}

}  // namespace posthorn::http
