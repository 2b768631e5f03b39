#include "node/config/part_settings.hpp"

#include "base/memory.hpp"
#include "base/version.hpp"
#include "node/config/protocol_settings.hpp"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <string>

namespace posthorn {

namespace {

log_level to_level(node_context::severity severity) {
  switch (severity) {
    case node_context::severity::debug: return log_level::debug;
    case node_context::severity::info: return log_level::info;
    case node_context::severity::warning: return log_level::warning;
    case node_context::severity::error: return log_level::error;
  }
  return log_level::info;
}

std::uint64_t bytes_of(const memory_limit& limit) {
  if (limit.fraction == 0) return limit.bytes;
  return static_cast<std::uint64_t>(static_cast<double>(memory_at_hand()) * limit.fraction);
}

}  // namespace

net::tls_login tls_login_of(login_source from) {
  switch (from) {
    case login_source::common_name: return net::tls_login::common_name;
    case login_source::distinguished_name: return net::tls_login::distinguished_name;
    case login_source::san_dns: return net::tls_login::san_dns;
    case login_source::san_email: return net::tls_login::san_email;
    case login_source::san_uri: return net::tls_login::san_uri;
  }
  return net::tls_login::common_name;
}

net::tls_settings tls_settings_of(const settings& chosen) {
  const auto file = [](const std::optional<std::filesystem::path>& path) {
    return path ? path->string() : std::string{};
  };
  net::tls_settings out{file(chosen.tls_certificate), file(chosen.tls_key), file(chosen.tls_ca)};
  switch (chosen.tls_verify) {
    case certificate_check::none: out.verify = net::tls_verify::none; break;
    case certificate_check::peer: out.verify = net::tls_verify::peer; break;
    case certificate_check::required: out.verify = net::tls_verify::required; break;
  }
  out.login = tls_login_of(chosen.tls_login_from);
  return out;
}

http::server_limits http_limits_of(const settings& chosen) {
  http::server_limits limits;
  limits.allow_origins = chosen.http_allow_origins.sites;
  limits.allows_unencrypted_logins = chosen.is_http_listen_explicit;
  limits.proxy_trusted = chosen.amqp_proxy_trusted.networks;
  if (chosen.auth_backends != string_list_setting{"internal"})
    limits.header_size_max = http::server_limits::token_header_size_max;
  limits.large_body_size_max = chosen.http_definitions_size_max.bytes;
  limits.call_size_max = chosen.http_call_size_max.bytes;
  limits.call_connections_max = chosen.http_call_connection_max;
  for (const auto& part : std::filesystem::path{chosen.http_path_prefix.text}.relative_path()) {
    if (!part.empty()) limits.path_prefix += '/' + part.string();
  }
  return limits;
}

void write_audit(node_log& log, const http::audit_entry& entry) {
  log.audit(entry.sentence(), {{"log", "audit"},
                               {"user", entry.user},
                               {"from", entry.from},
                               {"order", entry.order},
                               {"details", entry.details},
                               {"status", std::to_string(entry.status)}});
}

key_sources key_sources_of(const settings& chosen) {
  key_sources out;
  if (chosen.store_key_file) out.files.push_back(*chosen.store_key_file);
  if (chosen.store_key_command) out.command = chosen.store_key_command->reveal();
  return out;
}

broker_settings broker_settings_of(const settings& chosen, node_log& log) {
  broker_settings wanted;
  wanted.log = [&log](node_context::severity severity, const std::string& text) {
    log.write(to_level(severity), text);
  };
  wanted.node_name = chosen.node_name;
  wanted.data_directory = chosen.node_data_dir;
  wanted.map_size = chosen.store_map_size.value_or(byte_size{0}).bytes;
  // For the broker, 0 means "auto"; who wrote 0 wants no reserve.
  wanted.disk_free_min =
      chosen.store_disk_free_min ? std::max<std::uint64_t>(1, chosen.store_disk_free_min->bytes) : 0;
  wanted.read_at_start_max = chosen.store_read_at_start_max.bytes;
  wanted.keys = key_sources_of(chosen);
  wanted.memory_messages_max = chosen.memory_messages_max.bytes;
  wanted.memory_publishes_max = chosen.memory_publishes_max.bytes;
  wanted.memory_actors_max = chosen.memory_actors_max.value_or(byte_size{0}).bytes;
  wanted.consumer_timeout = chosen.amqp_consumer_timeout;
  wanted.dead_letter_retry = chosen.amqp_dead_letter_retry;
  wanted.kept_size_max = chosen.amqp_kept_size_max.bytes;
  wanted.memory_high_watermark = bytes_of(chosen.memory_high_watermark);
  wanted.threads = static_cast<unsigned>(chosen.threads_actors);
  wanted.password_scheme = chosen.access_password_hash == password_hashing::sha256
                               ? password_hash::scheme::sha256
                               : password_hash::scheme::argon2id;
  wanted.silence = {chosen.workers_debug ? std::chrono::milliseconds{0} : chosen.workers_silence_timeout,
                    chosen.cluster_down_after};
  wanted.transactions = {.timeout = chosen.transactions_timeout,
                         .kafka_timeout_max = chosen.kafka_transaction_timeout_max,
                         .warn_after = chosen.transactions_warn_after};
  if (chosen.access_scram) wanted.passwords.scram_iterations = scram_iteration_count;
  return wanted;
}

std::optional<cluster_settings> cluster_settings_of(const settings& chosen) {
  if (!chosen.cluster_listen) return std::nullopt;
  cluster_settings wanted;
  wanted.listen = to_string(*chosen.cluster_listen);
  if (chosen.cluster_advertise) wanted.advertise = to_string(*chosen.cluster_advertise);
  for (const auto& one : chosen.cluster_nodes) wanted.nodes.push_back(to_string(one));
  wanted.discovery = {.source = chosen.cluster_discovery.text,
                      .expected_nodes = static_cast<unsigned>(chosen.cluster_expected_nodes),
                      .forget_after = chosen.cluster_forget_after,
                      .ca = chosen.cluster_discovery_ca.value_or(""),
                      .certificate = chosen.cluster_discovery_certificate.value_or(""),
                      .key = chosen.cluster_discovery_key.value_or(""),
                      .amqp_port = chosen.amqp_listen.port,
                      .password_file = chosen.cluster_discovery_password_file.value_or("")};
  wanted.secret_file = chosen.cluster_secret_file.value_or("");
  wanted.previous_secret_file = chosen.cluster_previous_secret_file.value_or("");
  wanted.certificate_names = chosen.cluster_certificate_names;
  wanted.certificate = chosen.cluster_certificate.value_or("");
  wanted.key = chosen.cluster_key.value_or("");
  wanted.ca = chosen.cluster_ca.value_or("");
  wanted.down_after = chosen.cluster_down_after;
  wanted.keeps_queues = chosen.cluster_keeps_queues;
  wanted.is_standby = chosen.cluster_standby;
  wanted.groups_per_node = static_cast<unsigned>(chosen.cluster_groups_per_node);
  wanted.link_threads = static_cast<unsigned>(chosen.threads_links);
  if (chosen.cluster_zone != "none") wanted.zone = chosen.cluster_zone;
  wanted.spreads = chosen.cluster_spread;
  wanted.relays = chosen.cluster_relay;
  wanted.spread_after = chosen.cluster_spread_after;
  wanted.busy_above = chosen.cluster_busy_above;
  return wanted;
}

amqp091::server_settings amqp_settings_of(const settings& chosen) {
  amqp091::server_settings wanted;
  wanted.version = product_version;
  wanted.speaks_as_rabbitmq = chosen.amqp_product == product_name::rabbitmq;
  wanted.host = chosen.amqp_listen.host;
  wanted.port = chosen.amqp_listen.port;
  wanted.heartbeat = chosen.amqp_heartbeat;
  wanted.channel_max = static_cast<std::uint16_t>(chosen.amqp_channel_max);
  wanted.consumer_max = chosen.amqp_consumer_max;
  wanted.channel_prefetch = chosen.amqp_global_qos == prefetch_scope::channel;
  wanted.frame_max = static_cast<std::uint32_t>(chosen.amqp_frame_max);
  wanted.message_size_max = chosen.amqp_message_size_max.bytes;
  wanted.connection_max = chosen.amqp_connection_max;
  wanted.handshake_timeout = chosen.amqp_handshake_timeout;
  wanted.threads = static_cast<unsigned>(chosen.threads_io);
  wanted.tls = tls_settings_of(chosen);
  if (chosen.amqp_tls_listen) {
    wanted.tls_host = chosen.amqp_tls_listen->host;
    wanted.tls_port = chosen.amqp_tls_listen->port;
  }
  wanted.proxy_trusted = chosen.amqp_proxy_trusted.networks;
  wanted.allows_unencrypted_logins = chosen.is_amqp_listen_explicit;
  wanted.protocols = protocols_of(chosen);
  wanted.anonymous_login_user = chosen.access_anonymous_login_user.value_or(object_name{}).text;
  if (chosen.access_anonymous_login_pass)
    wanted.anonymous_login_pass = chosen.access_anonymous_login_pass->reveal();
  return wanted;
}

}  // namespace posthorn
