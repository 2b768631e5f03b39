#include "node/announcement.hpp"

#include "base/version.hpp"
#include "gateway/listener_names.hpp"

#include <iostream>

namespace posthorn {
namespace {

bool is_every_address(const listen_address& wanted) {
  return wanted.host == "*" || wanted.host == "0.0.0.0" || wanted.host == "::";
}

// The URL alone would suggest that other machines cannot reach the port.
std::string_view exposure_of(const listen_address& wanted) {
  return is_every_address(wanted) ? " (open on all addresses)" : "";
}

// Where clients on this machine find it: nobody can connect to "*".
std::string address_to_use(const std::string& scheme, const listen_address& wanted, std::uint16_t port) {
  return scheme + "://" +
         to_string(listen_address{is_every_address(wanted) ? "127.0.0.1" : wanted.host, port});
}

// Logs the listeners of one protocol, and returns a line for each of them for the terminal.
std::string announce_protocol(const std::string& protocol, std::string_view label, const url_path& path,
                              const gateway::server& server, node_log& log) {
  const auto tcp_scheme = protocol == "zmtp" ? "tcp" : protocol;
  std::string lines;
  for (const auto& one : server.listeners()) {
    if (one.protocol != protocol) continue;
    const listen_address at{one.host, one.port};
    log.write(log_level::info, "listening",
              {{"protocol", gateway::listener_name(one)}, {"address", to_string(at)}});
    const auto scheme = (one.is_websocket ? "ws" : tcp_scheme) + (one.is_tls ? "s" : "");
    const auto url = address_to_use(scheme, at, at.port) + (one.is_websocket ? path.text : "");
    lines += "\n  " + std::string{label} + url + std::string{exposure_of(at)};
  }
  return lines;
}

}  // namespace

std::vector<http::listener_summary> listeners_of(const settings& chosen, const open_doors& doors) {
  std::vector<http::listener_summary> all;
  const auto add = [&](const std::string& protocol, const listen_address& at, std::uint16_t port) {
    all.push_back({protocol, at.host == "*" ? "::" : at.host, port});
  };
  add("amqp", chosen.amqp_listen, doors.amqp.port());
  if (chosen.amqp_tls_listen) add("amqp/ssl", *chosen.amqp_tls_listen, doors.amqp.tls_port());
  add("http", chosen.http_listen, doors.management.endpoints().front().port());
  if (doors.metrics != nullptr) {
    const auto at = doors.metrics->endpoints().front();
    all.push_back({"http/prometheus", at.address().to_string(), at.port()});
  }
  if (chosen.http_tls_listen)
    add("https", *chosen.http_tls_listen, doors.management.tls_endpoints().front().port());
  if (!doors.cluster.empty()) add("clustering", *chosen.cluster_listen, chosen.cluster_listen->port);
  for (const auto& one : doors.amqp.listeners()) {
    if (one.protocol != "amqp091") add(gateway::listener_name(one), {one.host}, one.port);
  }
  return all;
}

result<std::string> worker_url_of(const settings& chosen, const gateway::server& server) {
  if (chosen.workers_listen.is_auto) return address_to_use("ws", chosen.amqp_listen, server.port());
  for (const bool is_tls : {false, true}) {
    for (const auto& one : server.listeners()) {
      if (one.protocol == "workers" && one.is_tls == is_tls)
        return address_to_use(is_tls ? "wss" : "ws", {one.host}, one.port);
    }
  }
  return refused("the node has no listener for workers: set workers.listen");
}

void announce_ready(const settings& chosen, const open_doors& doors, node_log& log) {
  const auto http = address_to_use("http", chosen.http_listen, doors.management.endpoints().front().port());
  const auto amqp = address_to_use("amqp", chosen.amqp_listen, doors.amqp.port());
  const auto web_amqp = announce_protocol("amqp10", "AMQP   ", chosen.web_amqp_ws_path, doors.amqp, log);
  const auto mqtt = announce_protocol("mqtt", "MQTT   ", chosen.web_mqtt_ws_path, doors.amqp, log);
  const auto stomp = announce_protocol("stomp", "STOMP  ", chosen.web_stomp_ws_path, doors.amqp, log);
  const auto kafka = announce_protocol("kafka", "Kafka  ", {}, doors.amqp, log);
  const auto zmtp = announce_protocol("zmtp", "ZeroMQ ", {}, doors.amqp, log);
  const auto sdk = announce_protocol("workers", "SDK    ", {"/ws"}, doors.amqp, log) +
                   announce_protocol("tokens", "Tokens ", {"/ws"}, doors.amqp, log);
  log.write(log_level::info, "the node is ready",
            {{"node", chosen.node_name},
             {"version", std::string{product_version}},
             {"amqp", amqp},
             {"http", http},
             {"amqp_listen", to_string(listen_address{chosen.amqp_listen.host, doors.amqp.port()})},
             {"http_listen", to_string(listen_address{chosen.http_listen.host,
                                                      doors.management.endpoints().front().port()})}});
  std::string amqps;
  if (chosen.amqp_tls_listen) {
    amqps = address_to_use("amqps", *chosen.amqp_tls_listen, doors.amqp.tls_port());
  }
  std::string https;
  if (chosen.http_tls_listen) {
    https = address_to_use("https", *chosen.http_tls_listen, doors.management.tls_endpoints().front().port());
  }
  if (const auto certificate = doors.amqp.certificate()) {
    log.write(log_level::info, "TLS is enabled",
              {{"certificate", certificate->first},
               {"amqps", amqps.empty() ? "on the AMQP port" : amqps},
               {"https", https.empty() ? "on the HTTP port" : https}});
  }
  if (chosen.format == log_format::text) {
    if (chosen.amqp_tls_listen) amqps += exposure_of(*chosen.amqp_tls_listen);
    if (chosen.http_tls_listen) https += exposure_of(*chosen.http_tls_listen);
    std::cout << chosen.node_name << " is ready; Ctrl+C stops it\n  AMQP   " << amqp
              << exposure_of(chosen.amqp_listen) << (amqps.empty() ? std::string{} : "\n  AMQPS  " + amqps)
              << web_amqp << mqtt << stomp << kafka << zmtp << sdk << "\n  HTTP   " << http
              << exposure_of(chosen.http_listen)
              << " in a browser; /healthz, /metrics and /api for programs\n"
              << (https.empty() ? std::string{} : "  HTTPS  " + https + '\n')
              << (doors.cluster.empty() ? std::string{}
                                        : "  Nodes  " + doors.cluster + " for the other cluster nodes\n")
              << "  Data   " << std::filesystem::absolute(chosen.node_data_dir).lexically_normal().string()
              << "\n  Config "
              << (chosen.settings_file.empty() ? "defaults; `posthorn init` writes a configuration file"
                                               : chosen.settings_file)
              << '\n'
              << std::flush;
  }
}

}  // namespace posthorn
