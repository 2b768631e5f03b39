// The table of all settings, and how their names are written.
#include "node/settings.hpp"
#include "node/typed_text.hpp"

#include <array>

namespace posthorn {

namespace {

constexpr std::uint64_t day_ms = 24ULL * 60 * 60 * 1000;

}  // namespace

// This function is long because it is a table, with a line for each setting.
std::span<const setting> setting_table() {
  static const auto rows = std::to_array<setting>({
      {"node", "name", "--node-name", "NAME", "", "name of this node (default posthorn@HOST)",
       &settings::node_name},
      {"node", "data_dir", "--data-dir", "DIR", "/var/lib/posthorn", "directory of the store",
       &settings::node_data_dir},
      {"amqp", "listen", "--amqp", "HOST:PORT", "*:5672", "where AMQP clients connect",
       &settings::amqp_listen},
      {"amqp", "heartbeat", "--amqp-heartbeat", "SECONDS", "60", "offered to clients; 0: none",
       &settings::amqp_heartbeat, 0, 65535},
      {"amqp", "channel_max", "--amqp-channel-max", "N", "2047", "channels per connection",
       &settings::amqp_channel_max, 1, 65535},
      {"amqp", "consumer_max", "--amqp-consumer-max", "N", "0", "consumers per channel (0: no limit)",
       &settings::amqp_consumer_max, 0, 10'000'000},
      {"amqp", "frame_max", "--amqp-frame-max", "BYTES", "131072", "largest frame", &settings::amqp_frame_max,
       4096, 1ULL << 27},
      {"amqp", "message_size_max", "--amqp-message-size-max", "SIZE", "16 MiB", "largest message body",
       &settings::amqp_message_size_max, 1, 512ULL << 20},
      {"amqp", "connection_max", "--amqp-connection-max", "N", "0", "connections at a time (0: no limit)",
       &settings::amqp_connection_max, 0, 10'000'000},
      {"amqp", "handshake_timeout", "--amqp-handshake-timeout", "TIME", "10 s", "time to open a connection",
       &settings::amqp_handshake_timeout, 100, day_ms},
      {"amqp", "consumer_timeout", "--amqp-consumer-timeout", "TIME", "30 min",
       "for consumers to answer; 0 ms: none", &settings::amqp_consumer_timeout, 0, 366 * day_ms},
      {"amqp", "dead_letter_retry", "--amqp-dead-letter-retry", "TIME", "5 s",
       "between tries of kept dead letters", &settings::amqp_dead_letter_retry, 100, day_ms},
      {"amqp", "tls_listen", "--amqps", "HOST:PORT", "none", "a further port, for TLS alone",
       &settings::amqp_tls_listen},
      {"amqp", "proxy_trusted", "--amqp-proxy-trusted", "NETWORKS", "none",
       "proxies that may name their clients", &settings::amqp_proxy_trusted},
      {"amqp", "product", "--amqp-product", "NAME", "RabbitMQ", "what clients are told it is",
       &settings::amqp_product},
      {"amqp", "global_qos", "--amqp-global-qos", "WHAT", "channel", "what basic.qos with global limits",
       &settings::amqp_global_qos},
      {"tls", "certificate", "--tls-certificate", "FILE", "none", "the node's certificates, in PEM",
       &settings::tls_certificate, 0, 0, true},
      {"tls", "key", "--tls-key", "FILE", "none", "their key, in PEM", &settings::tls_key, 0, 0, true},
      {"tls", "ca", "--tls-ca", "FILE", "none", "who vouches for clients, in PEM", &settings::tls_ca, 0, 0,
       true},
      {"tls", "verify", "--tls-verify", "WHAT", "none", "clients' certificates", &settings::tls_verify, 0, 0,
       true},
      {"tls", "login_from", "--tls-login-from", "WHAT", "common_name", "the user for EXTERNAL",
       &settings::tls_login_from, 0, 0, true},
      {"http", "listen", "--http", "HOST:PORT", "*:15672", "health, metrics and the API",
       &settings::http_listen},
      {"http", "tls_listen", "--https", "HOST:PORT", "none", "a further port, for HTTPS alone",
       &settings::http_tls_listen},
      {"http", "metrics_listen", "--metrics", "HOST:PORT", "auto", "metrics alone (auto: port 15692)",
       &settings::http_metrics_listen},
      {"http", "path_prefix", "--http-path-prefix", "PATH", "/", "may stand before /api, for proxies",
       &settings::http_path_prefix},
      {"http", "allow_origins", "--http-allow-origins", "SITES", "none", "sites whose pages may use the API",
       &settings::http_allow_origins},
      {"http", "definitions_size_max", "--http-definitions-size-max", "SIZE", "16 MiB",
       "largest file of definitions", &settings::http_definitions_size_max, 64ULL << 10, 512ULL << 20},
      {"http", "dashboard_dir", "--dashboard-dir", "DIR", "none", "the dashboard, while one works on it",
       &settings::http_dashboard_dir},
      {"log", "level", "--log-level", "LEVEL", "info", "debug, info, warning or error", &settings::level, 0,
       0, true},
      {"log", "format", "--log-format", "FORMAT", "text", "text or json, to standard error",
       &settings::format},
      {"store", "map_size", "--store-map-size", "SIZE", "auto", "bound of the store (auto: its file system)",
       &settings::store_map_size, 1ULL << 20, 1ULL << 46},
      {"store", "disk_free_min", "--store-disk-free-min", "SIZE", "auto", "free disk below which writes wait",
       &settings::store_disk_free_min, 0, 1ULL << 50},
      {"store", "read_at_start_max", "--store-read-at-start-max", "SIZE", "64 MiB",
       "with more messages, queues are read later", &settings::store_read_at_start_max, 0, 1ULL << 50},
      {"memory", "messages_max", "--memory-messages-max", "SIZE", "128 MiB", "message bodies kept in memory",
       &settings::memory_messages_max, 1ULL << 20, 1ULL << 46},
      {"memory", "publishes_max", "--memory-publishes-max", "SIZE", "32 MiB",
       "memory for publishes on their way", &settings::memory_publishes_max, 1ULL << 20, 1ULL << 46},
      {"memory", "high_watermark", "--memory-high-watermark", "LIMIT", "0.6",
       "memory beyond which publishers wait", &settings::memory_high_watermark, 16ULL << 20, 1ULL << 46},
      {"access", "default_user", "--default-user", "NAME", "guest", "administrator of a new node",
       &settings::access_default_user},
      {"access", "default_password", "", "", "", "of that user; better in a file",
       &settings::access_default_password},
      {"access", "default_password_file", "--default-password-file", "FILE", "none",
       "its password, in a file", &settings::access_default_password_file},
      {"access", "default_vhost", "--default-vhost", "NAME", "/", "virtual host of that user",
       &settings::access_default_vhost},
      {"access", "definitions", "--definitions", "FILE", "none", "users, queues, … to begin with",
       &settings::access_definitions},
      {"access", "definitions_at", "--definitions-at", "WHEN", "first_start", "when that file is read",
       &settings::access_definitions_at},
      {"access", "password_hash", "--password-hash", "HOW", "argon2id", "of new passwords; or sha256",
       &settings::access_password_hash},
      {"cluster", "listen", "--cluster", "HOST:PORT", "none", "be in a cluster: where other nodes connect",
       &settings::cluster_listen},
      {"cluster", "advertise", "--cluster-advertise", "HOST:PORT", "none",
       "where they reach it, if that differs", &settings::cluster_advertise},
      {"cluster", "nodes", "--cluster-nodes", "A,B,C", "none", "addresses of the nodes that form it",
       &settings::cluster_nodes},
      {"cluster", "secret_file", "--cluster-secret-file", "FILE", "none", "a secret that all nodes share",
       &settings::cluster_secret_file},
      {"cluster", "certificate", "--cluster-certificate", "FILE", "none",
       "or this node's certificate, in PEM", &settings::cluster_certificate},
      {"cluster", "key", "--cluster-key", "FILE", "none", "its key, in PEM", &settings::cluster_key},
      {"cluster", "ca", "--cluster-ca", "FILE", "none", "who vouches for nodes, in PEM",
       &settings::cluster_ca},
      {"cluster", "down_after", "--cluster-down-after", "TIME", "5 s", "silence until a node counts as down",
       &settings::cluster_down_after, 100, day_ms / 24},
      {"cluster", "keeps_queues", "--cluster-keeps-queues", "BOOL", "true",
       "false: new queues live elsewhere", &settings::cluster_keeps_queues},
      {"cluster", "groups_per_node", "--cluster-groups-per-node", "N", "2",
       "logs that its replicated queues share", &settings::cluster_groups_per_node, 1, 16},
      {"threads", "io", "--threads-io", "N", "0", "threads for sockets (0: by processors)",
       &settings::threads_io, 0, 1024},
      {"threads", "actors", "--threads-actors", "N", "0", "threads for actors (0: by processors)",
       &settings::threads_actors, 0, 1024},
  });
  return rows;
}

std::string setting::name() const { return std::string{table} + '.' + std::string{key}; }

std::string setting::variable() const { return "POSTHORN_" + in_capitals(table) + '_' + in_capitals(key); }

}  // namespace posthorn
