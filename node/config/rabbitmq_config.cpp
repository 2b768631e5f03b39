#include "node/config/rabbitmq_config.hpp"

#include "base/readable_text.hpp"
#include "base/saved_text.hpp"
#include "base/typed_text.hpp"
#include "base/url.hpp"
#include "node/config/rabbitmq_formation.hpp"
#include "node/config/rabbitmq_logins.hpp"
#include "node/config/settings.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

namespace posthorn {
namespace {

// How a value becomes ours.
enum class how : std::uint8_t {
  as_it_is,  // a text, a path, a number
  number,    // 0, "infinity": no limit
  milliseconds,
  size,
  part,          // of the memory
  address,       // a port, or IP:PORT
  address_part,  // the port or the IP address of a WebSocket listener
  http_port,
  http_ip,
  metrics_port,
  metrics_ip,
  site,  // one of a list
  hashing,
  proxy,
  verification,
  is_required,  // with verify_peer
  login,
  san_type,
  level,
  format,
  formation,   // together with the other keys of its kind
  logins,      // likewise
  all_names,   // a pattern that is .* already
  is_default,  // what the node does anyway
};

struct known_key {
  std::string_view key;   // a last * stands for any rest
  std::string_view ours;  // empty: it cannot be taken
  how way = how::as_it_is;
  std::string_view why{};  // it cannot, or not as it is written
};

constexpr std::string_view locator_advice =
    "set the policy key queue-leader-locator, or the argument x-queue-leader-locator, to balanced or "
    "client-local";
constexpr std::string_view replicas_advice =
    "a quorum queue has 3 replicas unless it is declared with the argument x-quorum-initial-group-size";
constexpr std::string_view proxy_advice = "list the trusted proxies: amqp.proxy_trusted = \"10.0.0.0/8\"";
constexpr std::string_view one_listener = "a node has one listener of this kind; the first address is used";
constexpr std::string_view anonymous_advice =
    "clients without a user name log in as access.anonymous_login_user, and only from localhost";

// The first row that fits counts.
constexpr auto rows = std::to_array<known_key>({
    {"listeners.tcp", "amqp.listen", how::address},
    {"listeners.tcp.*", "amqp.listen", how::address,
     "a node has one AMQP listener; the first address is used"},
    {"listeners.ssl", "amqp.tls_listen", how::address},
    {"listeners.ssl.*", "amqp.tls_listen", how::address,
     "a node has one AMQPS listener; the first address is used"},
    {"num_acceptors.*", "", {}, "the thread count is automatic: see threads.io"},
    {"tcp_listen_options.*", "", {}, "socket options are not configurable"},
    {"heartbeat", "amqp.heartbeat"},
    {"channel_max", "amqp.channel_max", how::number},
    {"channel_max_per_node", "", {}, "channels are limited per connection (amqp.channel_max) and per user"},
    {"consumer_max_per_channel", "amqp.consumer_max", how::number},
    {"session_max_per_connection", "amqp.session_max_per_connection"},
    {"link_max_per_session", "amqp.link_max_per_session"},
    {"connection_max", "amqp.connection_max", how::number},
    {"frame_max", "amqp.frame_max", how::number},
    {"initial_frame_max", "", {}, "it is not configurable"},
    {"max_message_size", "amqp.message_size_max", how::size},
    {"handshake_timeout", "amqp.handshake_timeout", how::milliseconds},
    {"ssl_handshake_timeout", "", {}, "amqp.handshake_timeout also covers the TLS handshake"},
    {"consumer_timeout", "amqp.consumer_timeout", how::milliseconds},
    {"default_user", "access.default_user"},
    {"default_pass", "access.default_password"},
    {"default_vhost", "access.default_vhost"},
    {"default_permissions.*", "", how::all_names,
     "the first user gets all permissions: change them with `posthorn permissions set`"},
    {"default_user_tags.administrator", "", how::is_default, "the first user is an administrator"},
    {"default_user_tags.*",
     "",
     {},
     "the first user is an administrator: change it with `posthorn users tags`"},
    {"default_users.*", "", {}, "only one default user is supported: add others with `posthorn users add`"},
    {"default_queue_type",
     "",
     {},
     "set it per virtual host: `posthorn update_vhost_metadata NAME --default-queue-type TYPE`"},
    {"default_limits.*", "", {}, "set them with `posthorn limits set`"},
    {"default_policies.*", "", {}, "set them with `posthorn policies set`"},
    {"loopback_users.guest", "", how::is_default, "guest can log in only from localhost: add your own user"},
    {"loopback_users", "", {}, "guest can log in only from localhost: add your own user"},
    {"loopback_users.*", "", {}, "only guest is restricted to localhost"},
    {"load_definitions", "access.definitions"},
    {"management.load_definitions", "access.definitions"},
    {"definitions.local.path", "access.definitions"},
    {"definitions.import_backend", "", how::is_default,
     "definitions are read from a local file or folder only"},
    {"definitions.skip_if_unchanged", "", {}, "access.definitions_at sets when the file is read"},
    {"definitions.*", "", {}, "definitions are read from a local file or folder only"},
    {"disk_free_limit.absolute", "store.disk_free_min", how::size},
    {"disk_free_limit.relative",
     "",
     {},
     "relative limits are not supported: set store.disk_free_min to a size"},
    {"disk_free_limit", "store.disk_free_min", how::size},
    {"vm_memory_high_watermark", "memory.high_watermark", how::part},
    {"vm_memory_high_watermark.relative", "memory.high_watermark", how::part},
    {"vm_memory_high_watermark.absolute", "memory.high_watermark", how::size},
    {"vm_memory_high_watermark_paging_ratio",
     "",
     {},
     "message bodies beyond memory.messages_max are kept only on disk"},
    {"vm_memory_calculation_strategy", "", {}, "the node measures its own memory use"},
    {"total_memory_available_override_value", "", {}, "set memory.high_watermark to a size"},
    {"ssl_options.certfile", "tls.certificate"},
    {"ssl_options.keyfile", "tls.key"},
    {"ssl_options.cacertfile", "tls.ca"},
    {"ssl_options.verify", "tls.verify", how::verification},
    {"ssl_options.fail_if_no_peer_cert", "tls.verify", how::is_required},
    {"ssl_options.password",
     "",
     {},
     "encrypted keys are not supported: remove the passphrase with `openssl pkey -in KEY -out NEW`"},
    {"ssl_options.versions.*", "", {}, "the node supports TLS 1.2 and 1.3"},
    {"ssl_options.*", "", {}, "it is not configurable; docs/operating/transport.md lists the cipher suites"},
    {"ssl_cert_login_from", "tls.login_from", how::login},
    {"ssl_cert_login_san_type", "tls.login_from", how::san_type},
    {"ssl_cert_login_san_index", "", {}, "the first name of the chosen type is used"},
    {"proxy_protocol", "amqp.proxy_trusted", how::proxy, proxy_advice},
    {"management.path_prefix", "http.path_prefix"},
    {"management.tcp.port", "http.listen", how::http_port},
    {"management.tcp.ip", "http.listen", how::http_ip},
    {"management.listener.port", "http.listen", how::http_port},
    {"management.listener.ip", "http.listen", how::http_ip},
    {"management.listener.ssl", "", how::is_default, "with tls.certificate, http.listen also accepts HTTPS"},
    {"management.ssl.port", "http.tls_listen", how::address},
    {"management.ssl.ip", "", {}, "write the address before the port in http.tls_listen"},
    {"management.ssl.*", "", {}, "the settings in [tls] also apply to HTTPS"},
    {"management.listener.ssl_opts.*", "", {}, "the settings in [tls] also apply to HTTPS"},
    {"management.cors.allow_origins.*", "http.allow_origins", how::site},
    {"management.http.max_body_size", "http.definitions_size_max", how::size},
    {"management.oauth_*", "", how::logins},
    {"management.disable_basic_auth",
     "",
     {},
     "the management API accepts every login that auth.backends accepts"},
    {"management.*", "", {}, "the management API has no such setting"},
    {"management_agent.*", "", {}, "the management API has no such setting"},
    {"prometheus.tcp.port", "http.metrics_listen", how::metrics_port},
    {"prometheus.tcp.ip", "http.metrics_listen", how::metrics_ip},
    {"prometheus.return_per_object_metrics", "", {}, "/metrics/per-object serves the per-queue series"},
    {"prometheus.ssl.*", "", {}, "with tls.certificate, http.listen serves /metrics over HTTPS, too"},
    {"prometheus.*", "", {}, "metrics have one setting, their address: http.metrics_listen"},
    {"log.console.level", "log.level", how::level},
    {"log.file.level", "log.level", how::level},
    {"log.default.level", "log.level", how::level},
    {"log.console.formatter", "log.format", how::format},
    {"log.file.formatter", "log.format", how::format},
    {"log.console", "", how::is_default, "the log goes to standard error"},
    {"log.*", "", {}, "the log goes to standard error, where the service manager collects it"},
    {"cluster_name", "", {}, "the name is kept in the store: run posthorn set_cluster_name NAME"},
    {"cluster_formation.classic_config.*", "cluster.nodes", how::formation},
    {"cluster_formation.*", "cluster.discovery", how::formation},
    {"cluster_partition_handling*",
     "",
     {},
     "a minority always rejects changes, and keeps serving its own queues"},
    {"cluster_*", "", {}, "see the table [cluster]"},
    {"distribution.*", "", {}, "cluster.listen sets the address that other nodes connect to"},
    {"net_ticktime", "", {}, "cluster.down_after sets when a node is considered down"},
    {"peer_discovery*", "", {}, "cluster.nodes or cluster.discovery sets how nodes find each other"},
    {"auth_mechanisms.*", "", {}, "the node supports PLAIN, AMQPLAIN and, with certificates, EXTERNAL"},
    {"auth_backends*", "auth.backends", how::logins},
    {"auth_cache.*", "auth.ldap.cache_ttl", how::logins},
    {"auth_ldap.*", "[auth.ldap]", how::logins},
    {"auth_oauth2.*", "[auth.oauth2]", how::logins},
    {"auth_*", "", {}, "only local users, LDAP and OAuth 2 are supported: see docs/operating/logins.md"},
    {"password_hashing_module", "access.password_hash", how::hashing,
     "new passwords are hashed with Argon2id, or with SHA-256 if access.password_hash says so"},
    {"queue_master_locator", "", {}, locator_advice},
    {"queue_leader_locator", "", {}, locator_advice},
    {"quorum_queue.initial_cluster_size", "", {}, replicas_advice},
    {"quorum_cluster_size", "", {}, replicas_advice},
    {"quorum_queue.continuous_membership_reconciliation.*",
     "",
     {},
     "the cluster moves replicas automatically: see cluster.spread"},
    {"quorum_queue.*", "", {}, "quorum queues have no such setting"},
    {"raft.*", "", {}, "Raft has no settings"},
    {"classic_queue.*", "", {}, "classic queues have only one storage format"},
    {"stream.*", "", {}, "streams are read and written over AMQP"},
    {"mqtt.listeners.tcp*", "mqtt.listen", how::address, one_listener},
    {"mqtt.listeners.ssl*", "mqtt.tls_listen", how::address, one_listener},
    {"mqtt.proxy_protocol", "amqp.proxy_trusted", how::proxy, proxy_advice},
    {"mqtt.vhost", "mqtt.vhost"},
    {"mqtt.exchange", "mqtt.exchange"},
    {"mqtt.allow_anonymous", "mqtt.allow_anonymous"},
    {"mqtt.disconnect_on_unauthorized", "mqtt.disconnect_on_unauthorized"},
    {"mqtt.ssl_cert_login", "mqtt.ssl_cert_login"},
    {"mqtt.max_packet_size_authenticated", "mqtt.max_packet_size_authenticated"},
    {"mqtt.topic_alias_maximum", "mqtt.topic_alias_maximum"},
    {"mqtt.mailbox_soft_limit", "mqtt.mailbox_soft_limit"},
    {"mqtt.prefetch", "mqtt.prefetch"},
    {"mqtt.max_session_expiry_interval_seconds", "mqtt.max_session_expiry_interval_seconds", how::number},
    {"mqtt.max_connections", "mqtt.max_connections", how::number},
    {"mqtt.ssl_cert_client_id_from", "mqtt.ssl_cert_client_id_from", how::login},
    {"mqtt.ssl_cert_login_san_type", "mqtt.ssl_cert_client_id_from", how::san_type},
    {"mqtt.subscription_ttl", "", {}, "set mqtt.max_session_expiry_interval_seconds"},
    {"mqtt.default_*", "", {}, anonymous_advice},
    {"mqtt.durable_queue_type", "", {}, "persistent sessions always use quorum queues"},
    {"mqtt.retained_message_store*", "", {}, "retained messages are always synced and replicated"},
    {"mqtt.*", "", {}, "MQTT has no such setting"},
    {"stomp.listeners.tcp*", "stomp.listen", how::address, one_listener},
    {"stomp.listeners.ssl*", "stomp.tls_listen", how::address, one_listener},
    {"stomp.proxy_protocol", "amqp.proxy_trusted", how::proxy, proxy_advice},
    {"stomp.default_vhost", "stomp.default_vhost"},
    {"stomp.default_user", "stomp.default_user"},
    {"stomp.default_pass", "stomp.default_pass"},
    {"stomp.default_topic_exchange", "stomp.default_topic_exchange"},
    {"stomp.default_nack_requeue", "stomp.default_nack_requeue"},
    {"stomp.implicit_connect", "stomp.implicit_connect"},
    {"stomp.ssl_cert_login", "stomp.ssl_cert_login"},
    {"stomp.max_frame_size", "stomp.max_frame_size"},
    {"stomp.*", "", {}, "STOMP has no such setting"},
    {"web_amqp.tcp.listener", "web_amqp.listen", how::address, one_listener},
    {"web_amqp.tcp.port", "web_amqp.listen", how::address_part},
    {"web_amqp.tcp.ip", "web_amqp.listen", how::address_part},
    {"web_amqp.ssl.listener", "web_amqp.tls_listen", how::address, one_listener},
    {"web_amqp.ssl.port", "web_amqp.tls_listen", how::address_part},
    {"web_amqp.ssl.ip", "web_amqp.tls_listen", how::address_part},
    {"web_amqp.ssl.*", "", {}, "the settings in [tls] apply to all listeners"},
    {"web_amqp.proxy_protocol", "amqp.proxy_trusted", how::proxy, proxy_advice},
    {"web_amqp.allow_origins.*", "web_amqp.allow_origins", how::site},
    {"web_amqp.ws_path", "web_amqp.ws_path"},
    {"web_mqtt.tcp.listener", "web_mqtt.listen", how::address, one_listener},
    {"web_mqtt.tcp.port", "web_mqtt.listen", how::address_part},
    {"web_mqtt.tcp.ip", "web_mqtt.listen", how::address_part},
    {"web_mqtt.ssl.listener", "web_mqtt.tls_listen", how::address, one_listener},
    {"web_mqtt.ssl.port", "web_mqtt.tls_listen", how::address_part},
    {"web_mqtt.ssl.ip", "web_mqtt.tls_listen", how::address_part},
    {"web_mqtt.ssl.*", "", {}, "the settings in [tls] apply to all listeners"},
    {"web_mqtt.proxy_protocol", "amqp.proxy_trusted", how::proxy, proxy_advice},
    {"web_mqtt.allow_origins.*", "web_mqtt.allow_origins", how::site},
    {"web_mqtt.ws_path", "web_mqtt.ws_path"},
    {"web_stomp.tcp.listener", "web_stomp.listen", how::address, one_listener},
    {"web_stomp.tcp.port", "web_stomp.listen", how::address_part},
    {"web_stomp.tcp.ip", "web_stomp.listen", how::address_part},
    {"web_stomp.ssl.listener", "web_stomp.tls_listen", how::address, one_listener},
    {"web_stomp.ssl.port", "web_stomp.tls_listen", how::address_part},
    {"web_stomp.ssl.ip", "web_stomp.tls_listen", how::address_part},
    {"web_stomp.ssl.*", "", {}, "the settings in [tls] apply to all listeners"},
    {"web_stomp.proxy_protocol", "amqp.proxy_trusted", how::proxy, proxy_advice},
    {"web_stomp.allow_origins.*", "web_stomp.allow_origins", how::site},
    {"web_stomp.ws_path", "web_stomp.ws_path"},
    {"web_stomp.port", "web_stomp.listen", how::address_part},
    {"web_stomp.ws_frame", "web_stomp.ws_frame"},
    {"web_stomp.use_http_auth", "web_stomp.use_http_auth"},
    {"web_*", "", {}, "WebSocket listeners have no such setting"},
    {"anonymous_login_user", "access.anonymous_login_user"},
    {"anonymous_login_pass", "access.anonymous_login_pass"},
    {"amqp1_0.default_user", "", {}, anonymous_advice},
    {"amqp1_0.default_vhost", "", {}, "a client chooses its virtual host with the hostname vhost:NAME"},
    {"amqp1_0.*", "", {}, "AMQP 1.0 is built in, and has no such setting"},
    {"shovel.*", "", {}, "shovels are configured by their parameters: see docs/broker/links.md"},
    {"federation.*", "", {}, "federation is configured by parameters and policies: see docs/broker/links.md"},
    {"deprecated_features.permit.queue_master_locator", "", how::is_default,
     "classic queues always accept x-queue-master-locator"},
    {"collect_statistics*", "", {}, "statistics are always collected"},
    {"reverse_dns_lookups", "", {}, "the node shows IP addresses, not host names"},
});

const known_key* row_of(std::string_view key) {
  const auto fits = [&](const known_key& r) {
    if (r.key.empty()) return false;
    return r.key.ends_with('*') ? key.starts_with(r.key.substr(0, r.key.size() - 1)) : key == r.key;
  };
  const auto* found = std::find_if(rows.begin(), rows.end(), fits);
  return found == rows.end() ? nullptr : found;
}

struct config_line {
  std::size_t number = 0;
  std::string key, value;
  bool is_broken = false;
  bool is_quoted = false;  // as TOML has it, and RabbitMQ has not
};

std::string trimmed(std::string_view text) { return with_plain_spaces(text); }

std::vector<config_line> lines_of(std::string_view text) {
  std::vector<config_line> out;
  for (std::size_t number = 1; !text.empty(); ++number) {
    const auto end = std::min(text.find('\n'), text.size());
    auto line = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    const auto equals = line.find('=');
    const auto comment = line.find('#');
    if (trimmed(line.substr(0, comment)).empty()) continue;
    config_line one{number, trimmed(line.substr(0, std::min(equals, comment))), {}, equals >= comment, false};
    if (!one.is_broken && trimmed(line.substr(equals + 1)) == "'''") {
      // The value has several lines.
      const auto closing = text.find("'''");
      one.is_broken = closing == std::string_view::npos;
      const auto value = text.substr(0, closing);
      one.value = value;
      number += static_cast<std::size_t>(std::count(value.begin(), value.end(), '\n'));
      text.remove_prefix(std::min(value.size() + 3, text.size()));
    } else if (!one.is_broken) {
      auto value = trimmed(line.substr(equals + 1));
      const char quote = value.empty() ? '\0' : value.front();
      one.is_quoted = quote == '"';
      const auto closing = quote == '\'' || quote == '"' ? value.find(quote, 1) : std::string::npos;
      one.value = closing != std::string::npos ? value.substr(1, closing - 1)
                                               : trimmed(value.substr(0, value.find('#')));
    }
    out.push_back(std::move(one));
  }
  return out;
}

// The '=' that ends the key may belong to a password, as in `default_pass: c2VjcmV0==`. A scope alias may be a URL.
bool is_malformed(const config_line& line, bool is_known) {
  return line.is_broken || line.key.find_first_of(" \t") != std::string::npos ||
         (line.key.find(':') != std::string::npos && !line.key.starts_with("auth_oauth2.")) ||
         (!is_known && (line.value.empty() || line.value == "="));
}

// Replaces each $(NAME). The error does not quote the name, which may be a part of a password.
result<std::string> with_variables_expanded(std::string value, const variable_lookup& variable) {
  for (auto at = value.find("$("); at != std::string::npos; at = value.find("$(", at)) {
    const auto end = value.find(')', at);
    if (end == std::string::npos) break;
    const char* const found = variable(trimmed(value.substr(at + 2, end - at - 2)).c_str());
    if (found == nullptr || *found == '\0')
      return refused(
          "the environment variable in its $(...) is not set: set it for this command, or write the value");
    if (!is_utf8(found))
      return refused("the environment variable in its $(...) is not UTF-8, which a TOML file requires");
    value.replace(at, end + 1 - at, found);
    at += std::string_view{found}.size();
  }
  return value;
}

bool is_erlang_terms(std::string_view text) {
  for (const auto& line : lines_of(text)) {
    if (line.key.starts_with('%')) continue;
    return line.key.starts_with("[{") || line.key == "[" || line.key == "[]." || line.key.starts_with("[ {");
  }
  return false;
}

bool is_number(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

bool is_port(std::string_view text) {
  std::uint16_t port = 0;
  return is_number(text) && std::from_chars(text.data(), text.data() + text.size(), port).ec == std::errc{};
}

// People also write True and FALSE. Returns nullopt for any other word.
std::optional<bool> truth_of(std::string_view value) {
  const auto word = in_capitals(value);
  return word == "TRUE" || word == "FALSE" ? std::optional{word == "TRUE"} : std::nullopt;
}

// "5672", "127.0.0.1:5672", ":::5672", "[::1]:5672".
std::optional<std::string> address_from(std::string_view text) {
  if (is_number(text)) return "*:" + std::string{text};
  const auto colon = text.rfind(':');
  if (colon == std::string_view::npos || !is_number(text.substr(colon + 1))) return std::nullopt;
  const auto host = text.substr(0, colon);
  const std::string port{text.substr(colon)};
  if (host == "::" || host == "[::]" || host == "0.0.0.0") return '*' + port;
  if (host.find(':') != std::string_view::npos && !host.starts_with('['))
    return '[' + std::string{host} + ']' + port;
  return std::string{host} + port;
}

std::string usual_web_port(std::string_view setting_name) {
  if (setting_name == "web_amqp.listen") return "15678";
  if (setting_name == "web_mqtt.listen") return "15675";
  return setting_name == "web_stomp.listen" ? "15674" : "";
}

class importer {
public:
  explicit importer(imported_config& out) : out_{out} {}

  void take(config_line line, const variable_lookup& variable) {
    const auto* const r = row_of(line.key);
    if (is_malformed(line, r != nullptr)) {
      // All but the name of a known setting may be a password.
      line.key = line.key.substr(0, line.key.find_first_of(" \t:"));
      if (row_of(line.key) == nullptr) line.key = "(not shown)";
      return leave(line, "expected KEY = VALUE");
    }
    if (r == nullptr) return leave(line, "unknown setting");
    auto expanded = with_variables_expanded(line.value, variable);
    if (!expanded) return leave(line, expanded.error().text);
    line.value = std::move(*expanded);
    if (auto why = fault_of(line, *r); !why.empty()) leave(line, std::move(why));
  }

  // Without its own password, the first user would get the well-known default.
  void leave_user_without_password(const std::vector<config_line>& lines) {
    const auto user = std::ranges::find(lines, "default_user", &config_line::key);
    if (user != lines.end() && std::ranges::count(lines, "default_pass", &config_line::key) != 0 &&
        !taken_.contains("access.default_password") && taken_.erase("access.default_user") != 0)
      leave(*user, "its default_pass was skipped");
  }

  void take_together(imported_formation made) {
    for (const auto& one : made.settings) {
      auto why = set(one.name, one.value, one.from.key);
      if (!why.empty()) made.rest.push_back({one.from.line, one.from.key, std::move(why)});
      if (one.name.ends_with("_password") || one.name.ends_with("_secret")) out_.has_password = true;
    }
    out_.rest.insert(out_.rest.end(), made.rest.begin(), made.rest.end());
  }

  void take_logins(const std::optional<config_term>& advanced) {
    take_together(import_logins(logins_, advanced));
  }

  void take_formation() {
    take_together(import_formation(formation_));
    if (taken_.contains("cluster.nodes") || taken_.contains("cluster.discovery"))
      set("cluster.listen", "*:25672",
          "add secret_file: it replaces the Erlang cookie, and can be the same file");
    std::stable_sort(out_.rest.begin(), out_.rest.end(),
                     [](const auto& a, const auto& b) { return a.line < b.line; });
  }

  std::string toml() {
    if (constexpr auto session_limit = "mqtt.max_session_expiry_interval_seconds";
        !taken_.contains(session_limit))
      set(session_limit, "86400", "the default of RabbitMQ");
    if (!http_port_.empty() || !http_ip_.empty()) {
      const auto ip = http_ip_.empty() ? "*" : http_ip_;
      set("http.listen",
          address_from(ip + ':' + (http_port_.empty() ? "15672" : http_port_)).value_or("*:15672"),
          "management.tcp");
    }
    if (!metrics_port_.empty() || !metrics_ip_.empty()) {
      const auto ip = metrics_ip_.empty() ? "*" : metrics_ip_;
      set("http.metrics_listen",
          address_from(ip + ':' + (metrics_port_.empty() ? "15692" : metrics_port_)).value_or("*:15692"),
          "prometheus.tcp");
    }
    std::string out;
    std::string_view table;
    for (const auto& row : setting_table()) {
      const auto found = taken_.find(row.name());
      if (found == taken_.end()) continue;
      if (row.table != table) {
        out += (out.empty() ? "[" : "\n[") + std::string{row.table} + "]\n";
        table = row.table;
      }
      out +=
          std::string{row.key} + " = " + found->second.value + "  # " + one_line(found->second.from) + '\n';
    }
    return out;
  }

private:
  struct entry {
    std::string value, from;
  };

  void leave(const config_line& line, std::string why) {
    out_.rest.push_back({line.number, line.key, without_url_passwords(std::move(why))});
  }

  // In the words of the setting itself, when it does not take the value.
  std::string set(std::string_view name, const std::string& value, const std::string& from) {
    const auto ours = setting_table();
    const auto row =
        std::find_if(ours.begin(), ours.end(), [&](const setting& one) { return one.name() == name; });
    expects(row != ours.end(), "a key of RabbitMQ's becomes a setting that there is");
    auto written = toml_value(*row, value);
    if (!written) return std::string{name} + " takes " + row->expected();
    taken_.insert_or_assign(std::string{name}, entry{std::move(*written), from});
    return {};
  }

  std::string fault_of(const config_line& line, const known_key& r) {
    const auto& value = line.value;
    const auto unlike = [&] { return "the value " + value + " is not valid"; };
    const auto take = [&](const std::string& ours) { return set(r.ours, ours, line.key); };
    const bool is_unlimited =
        value == "infinity" || value == "unlimited" || value == "undefined" || truth_of(value) == false;
    switch (r.way) {
      case how::as_it_is:
        if (r.ours.empty()) return std::string{r.why};
        if (value.starts_with("encrypted:"))
          return "encrypted values are not supported: write the plain value";
        if (r.ours == "access.definitions") set("access.definitions_at", "each_start", line.key);
        if (r.ours == "access.default_password" || r.ours.ends_with("_pass")) out_.has_password = true;
        return take(value);
      case how::number:
        if (is_unlimited && r.ours == "mqtt.max_session_expiry_interval_seconds") return take("4294967295");
        if (is_unlimited || value == "0") {
          return take(r.ours == "amqp.frame_max"     ? "134217728"
                      : r.ours == "amqp.channel_max" ? "65535"
                                                     : "0");
        }
        return take(value);
      case how::milliseconds: return take(is_unlimited ? "0 ms" : value + " ms");
      case how::size: return take(value);
      case how::part: return take(value.find_first_of(".%") == std::string::npos ? value + ".0" : value);
      case how::address: {
        if (value == "none") return without_listener(r, line);
        const auto address = address_from(value);
        if (!address) return unlike();
        const auto before = taken_.find(std::string{r.ours});
        if (before == taken_.end() || before->second.from == r.key) return take(*address);
        // 0.0.0.0 and :: with one port are what one * is.
        return before->second.value == '"' + *address + '"' ? std::string{} : std::string{r.why};
      }
      case how::address_part: return add_address_part(r.ours, line);
      case how::http_port: return is_port(value) ? (http_port_ = value, std::string{}) : unlike();
      case how::metrics_port: return is_port(value) ? (metrics_port_ = value, std::string{}) : unlike();
      case how::metrics_ip: return metrics_ip_ = value, std::string{};
      case how::site: return add_site(r, line);
      case how::hashing:
        return value == "rabbit_password_hashing_sha256" ? take("sha256") : std::string{r.why};
      case how::http_ip: return http_ip_ = value, std::string{};
      case how::verification:
        if (value == "verify_none") return take("none");
        if (value != "verify_peer") return unlike();
        return take(is_required_ ? "required" : "peer");
      case how::is_required:
        if (!truth_of(value)) return unlike();
        is_required_ = truth_of(value) == true;
        if (const auto verify = taken_.find("tls.verify");
            is_required_ && verify != taken_.end() && verify->second.value == "\"peer\"") {
          return take("required");
        }
        return {};
      case how::login:
        if (value == "subject_alternative_name") return take("san_dns");
        return take(value);
      case how::san_type:
        if (value == "other_name") return "only the alternative name types dns, email and uri are supported";
        return take("san_" + value);
      case how::level:
        if (value == "critical" || value == "none") return take("error");
        return take(value == "notice" ? "info" : value);
      case how::format:
        if (value == "json") return take("json");
        return value == "plaintext" || value == "text" ? take("text") : unlike();
      case how::formation: formation_.push_back({line.number, line.key, value}); return {};
      case how::logins: logins_.push_back({line.number, line.key, value}); return {};
      case how::all_names: return value == ".*" ? std::string{} : std::string{r.why};
      case how::proxy: return truth_of(value) == false ? std::string{} : std::string{r.why};
      case how::is_default: {
        const bool is_so = truth_of(value) == true || value == "local_filesystem" ||
                           (r.key == "management.listener.ssl" && truth_of(value) == false);
        return is_so ? std::string{} : std::string{r.why};
      }
    }
    return {};
  }

  std::string add_site(const known_key& r, const config_line& line) {
    auto& sites = sites_[r.ours];
    const auto all = sites.empty() ? line.value : sites + ", " + line.value;
    auto why = set(r.ours, all, std::string{r.key.substr(0, r.key.rfind('.'))});
    if (why.empty()) sites = all;
    return why;
  }

  // An invalid IP address leaves the default, so that it never opens the port on all addresses.
  std::string add_address_part(std::string_view ours, const config_line& line) {
    auto& [ip, port] = address_parts_.try_emplace(ours, "*", usual_web_port(ours)).first->second;
    const bool is_ip = line.key.ends_with(".ip");
    (is_ip ? ip : port) = line.value;
    if (is_ip && port.empty()) return {};
    taken_.erase(std::string{ours});
    return set(ours, address_from(ip + ':' + port).value_or(""), line.key);
  }

  // Without a port for plain AMQP, RabbitMQ wants clients to use TLS.
  std::string without_listener(const known_key& r, const config_line& line) {
    if (!r.ours.ends_with(".listen")) return {};
    if (r.ours != "amqp.listen") return set(r.ours, "none", line.key);
    if (auto why = set(r.ours, "127.0.0.1:5672", line.key); !why.empty()) return why;
    return "the AMQP listener cannot be disabled: it is bound to localhost instead";
  }

  imported_config& out_;
  std::map<std::string, entry, std::less<>> taken_;
  std::vector<formation_key> formation_, logins_;
  std::string http_port_, http_ip_, metrics_port_, metrics_ip_;
  std::map<std::string_view, std::string> sites_;                                  // by setting
  std::map<std::string_view, std::pair<std::string, std::string>> address_parts_;  // by setting
  bool is_required_ = false;
};

}  // namespace

result<imported_config> import_rabbitmq_config(std::string_view bytes,
                                               const std::optional<std::string>& advanced) {
  return import_rabbitmq_config(bytes, advanced, [](const char*) -> const char* { return nullptr; });
}

result<imported_config> import_rabbitmq_config(std::string_view bytes,
                                               const std::optional<std::string>& advanced,
                                               const variable_lookup& variable) {
  const auto text = saved_text(bytes);
  if (!text) return text.error();
  if (is_erlang_terms(*text)) {
    return refused(
        "the Erlang term format (rabbitmq.config, advanced.config) is not supported: write the settings as "
        "KEY = VALUE, as in rabbitmq.conf, or see docs/reference/configuration.md");
  }
  std::optional<config_term> terms;
  if (advanced) {
    const auto saved = saved_text(*advanced);
    auto parsed = saved ? parse_advanced_config(*saved) : result<config_term>{saved.error()};
    if (!parsed) return refused("its advanced.config: " + parsed.error().text);
    terms = std::move(*parsed);
  }
  imported_config out;
  importer work{out};
  const auto lines = lines_of(*text);
  for (const auto& line : lines) work.take(line, variable);
  work.leave_user_without_password(lines);
  work.take_logins(terms);
  work.take_formation();
  out.toml = work.toml();
  std::set<std::size_t> skipped;
  for (const auto& one : out.rest) skipped.insert(one.line);
  skipped.erase(0);
  out.taken = lines.size() - skipped.size();
  return out;
}

bool is_rabbitmq_config(std::string_view text) {
  if (is_erlang_terms(text)) return true;
  std::size_t weight = 0;
  for (const auto& line : lines_of(text)) {
    if (line.key.starts_with('[')) return false;  // a table of TOML
    if (line.is_broken || line.is_quoted || row_of(line.key) == nullptr) continue;
    // Some keys, such as mqtt.prefetch, have the same name in both brokers.
    const auto is_ours = [&line](const setting& row) { return row.name() == line.key; };
    if (std::any_of(setting_table().begin(), setting_table().end(), is_ours)) continue;
    weight += line.key.find('.') == std::string::npos ? 1 : 2;
  }
  return weight >= 2;
}

std::string_view name_for_rabbitmq_key(std::string_view key) {
  const auto* const r = row_of(key);
  return r == nullptr ? std::string_view{} : r->ours;
}

}  // namespace posthorn
