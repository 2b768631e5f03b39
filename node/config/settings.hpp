// The settings of a node: their defaults, their values, and where each value came from.
//
// Only the table behind `setting_table()` knows the settings. The configuration file, the environment, the command line,
// --help, --print-config and docs/reference/configuration.md are all read from it.
//
// A setting is taken from, in rising order: its default, the file, the environment, the command line. What is
// unknown or malformed in any of them is an error: a node never starts with a setting that it did not understand.
//
// Threads   everything here is a plain value.
#pragma once

#include "base/program_setting.hpp"
#include "base/result.hpp"
#include "base/secret.hpp"
#include "broker/auth/ldap_settings.hpp"
#include "net/network.hpp"

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {

// Where to listen. The host "*" means every address of this machine, IPv6 and IPv4; the port 0, any free one.
struct listen_address {
  std::string host;
  std::uint16_t port = 0;

  friend bool operator==(const listen_address&, const listen_address&) = default;
};

// "HOST:PORT", with an IPv6 host in brackets.
[[nodiscard]] std::string to_string(const listen_address& address);

// The nodes that form a cluster.
using address_list = std::vector<listen_address>;

// Where the nodes of a cluster are listed: "dns:mq.example.org". Empty: nowhere.
struct discovery_source {
  std::string text;

  friend bool operator==(const discovery_source&, const discovery_source&) = default;
};

// The URL of an OpenTelemetry collector; empty if there is none.
struct collector_url {
  std::string text;

  friend bool operator==(const collector_url&, const collector_url&) = default;
};

struct byte_size {
  std::uint64_t bytes = 0;

  friend auto operator<=>(const byte_size&, const byte_size&) = default;
};

// How much memory the node may take before publishers wait: a part of the machine's, or a size; neither: as much as there is.
struct memory_limit {
  double fraction = 0;  // of what the machine or the control group of the process has
  std::uint64_t bytes = 0;

  friend bool operator==(const memory_limit&, const memory_limit&) = default;
};

// The proxies that may say for which client they connect.
struct network_list {
  std::vector<amqp091::network> networks;

  friend bool operator==(const network_list&, const network_list&) = default;
};

// Where monitoring finds the metrics alone, on the port that it expects of RabbitMQ: there, where HTTP is, or elsewhere.
struct metrics_address {
  enum class where : std::uint8_t { with_http, nowhere, elsewhere };
  where kind = where::with_http;
  listen_address at{};  // elsewhere

  friend bool operator==(const metrics_address&, const metrics_address&) = default;
};

// The unencrypted listener of MQTT, STOMP or a WebSocket: "auto", "none", or an address.
struct protocol_address {
  bool is_auto = true;
  std::optional<listen_address> at{};

  friend bool operator==(const protocol_address&, const protocol_address&) = default;
};

// One table [[workers.process]]: a program that the node runs and supervises.
struct process_setting {
  std::string name;
  std::vector<std::string> command;
  std::string directory = ".";
  std::map<std::string, std::string> environment;
  std::uint32_t count = 1;
  std::uint64_t max_memory = 0;  // in bytes; 0 means no limit
  std::uint32_t max_restarts = 100;
  std::chrono::milliseconds max_restart_delay{5'000};
  std::chrono::milliseconds stop_timeout{30'000};  // The SDKs drain for up to 25 s.

  friend bool operator==(const process_setting&, const process_setting&) = default;
};

// The path of a WebSocket's URL: "/ws".
struct url_path {
  std::string text;

  friend bool operator==(const url_path&, const url_path&) = default;
};

enum class dialect_name : std::uint8_t { rabbitmq, activemq };
enum class websocket_frame_type : std::uint8_t { text, binary };

// The web sites whose pages may use the management API: "https://ops.example.org", or "*".
struct site_list {
  std::vector<std::string> sites;

  friend bool operator==(const site_list&, const site_list&) = default;
};

// Whether clients have to show a certificate, and what of it is the user's name: net/tls.hpp.
enum class certificate_check : std::uint8_t { none, peer, required };
enum class login_source : std::uint8_t { common_name, distinguished_name, san_dns, san_email, san_uri };

// The name that the node tells AMQP clients: gateway/amqp091/server.hpp.
enum class product_name : std::uint8_t { rabbitmq, posthorn };

// The reach of a limit that basic.qos sets with `global`: gateway/amqp091/server.hpp.
enum class prefetch_scope : std::uint8_t { channel, consumer };

// The name of a user or of a virtual host.
struct object_name {
  std::string text;

  friend bool operator==(const object_name&, const object_name&) = default;
};

// One table [[zmtp.endpoint]]. A name is empty if the table leaves it out.
struct endpoint_setting {
  listen_address listen;
  object_name vhost, exchange, queue;
  bool is_plain = false;  // The mechanism is PLAIN instead of NULL.
  bool confirm = false;

  friend bool operator==(const endpoint_setting&, const endpoint_setting&) = default;
};
using endpoint_settings = std::vector<endpoint_setting>;

using string_list_setting = std::vector<std::string>;
using string_map_setting = std::map<std::string, std::string>;

// Only while the node is new, or each time that it starts.
enum class definitions_time : std::uint8_t { first_start, each_start };

// How new passwords are hashed: access/password.hpp. RabbitMQ reads SHA-256 alone.
enum class password_hashing : std::uint8_t { argon2id, sha256 };

enum class log_level : std::uint8_t { debug, info, warning, error };
enum class log_format : std::uint8_t { text, json };

[[nodiscard]] std::string_view to_string(log_level level) noexcept;

// The sources of a value. A later one counts more. `rabbitmq` stands for the variables that RabbitMQ's image is given, such
// as RABBITMQ_DEFAULT_USER.
enum class origin_kind : std::uint8_t { built_in, rabbitmq, file, environment, command_line };

struct origin {
  origin_kind kind = origin_kind::built_in;
  std::string where;  // "posthorn.toml:7", "POSTHORN_AMQP_HEARTBEAT", "--amqp-heartbeat"; empty if built in
};

// A setting of the tables [app] and [worker]: see node/config/added_settings.hpp.
struct added_setting : program_setting {
  origin from{};

  [[nodiscard]] std::string name() const;      // app.card_limit
  [[nodiscard]] std::string variable() const;  // POSTHORN_APP_CARD_LIMIT
  [[nodiscard]] std::string flag() const;      // --app-card-limit
};

// The program that reads the settings: posthornd, or one that calls `posthorn::run`.
struct program_description {
  std::string name = "posthornd";
  std::string version{};
  std::vector<added_setting> added{};
  std::map<std::string, std::string>
      defaults{};  // They replace the built-in ones. The keys are names of settings.

  // Such a program has at least the table [worker].
  [[nodiscard]] bool has_service() const noexcept { return !added.empty(); }
};

// Fixed after start, except where the table says `live`. An empty optional is "auto", or "none" of an address or a path.
struct settings {
  std::string node_name;
  std::filesystem::path node_data_dir;

  listen_address amqp_listen;
  std::chrono::seconds amqp_heartbeat{};
  std::uint64_t amqp_channel_max = 0;
  std::uint64_t amqp_consumer_max = 0;
  std::uint64_t amqp_frame_max = 0;
  byte_size amqp_message_size_max;
  std::uint64_t amqp_connection_max = 0;
  std::chrono::milliseconds amqp_handshake_timeout{};
  std::chrono::milliseconds amqp_consumer_timeout{};
  std::chrono::milliseconds amqp_dead_letter_retry{};
  byte_size amqp_kept_size_max;
  std::optional<listen_address> amqp_tls_listen;
  network_list amqp_proxy_trusted;
  product_name amqp_product = product_name::rabbitmq;
  prefetch_scope amqp_global_qos = prefetch_scope::channel;
  std::uint64_t amqp_session_max_per_connection = 0;
  std::uint64_t amqp_link_max_per_session = 0;

  protocol_address web_amqp_listen;
  std::optional<listen_address> web_amqp_tls_listen;
  url_path web_amqp_ws_path;
  site_list web_amqp_allow_origins;

  std::optional<std::filesystem::path> tls_certificate, tls_key, tls_ca;
  certificate_check tls_verify = certificate_check::none;
  login_source tls_login_from = login_source::common_name;

  listen_address http_listen;
  std::optional<listen_address> http_tls_listen;
  metrics_address http_metrics_listen;
  object_name http_path_prefix;
  site_list http_allow_origins;
  byte_size http_definitions_size_max;
  byte_size http_call_size_max;
  std::uint64_t http_call_connection_max = 0;
  std::optional<std::filesystem::path> http_dashboard_dir;
  std::optional<object_name> http_oauth_client_id;
  std::optional<secret> http_oauth_client_secret;
  std::optional<std::filesystem::path> http_oauth_client_secret_file;
  std::optional<std::string> http_oauth_scopes;
  std::optional<std::string> http_oauth_provider_url;
  std::optional<std::string> http_oauth_authorization_params;
  std::optional<std::string> http_oauth_redirect_url;

  log_level level = log_level::info;
  log_format format = log_format::text;

  std::optional<byte_size> store_map_size;
  std::optional<byte_size> store_disk_free_min;
  byte_size store_read_at_start_max;
  std::optional<std::filesystem::path> store_key_file;
  std::optional<secret> store_key_command;

  byte_size memory_messages_max;
  byte_size memory_publishes_max;
  std::optional<byte_size> memory_actors_max;
  memory_limit memory_high_watermark;

  object_name access_default_user;
  std::optional<secret> access_default_password;
  std::optional<std::filesystem::path> access_default_password_file;
  object_name access_default_vhost;
  std::optional<std::filesystem::path> access_definitions;
  definitions_time access_definitions_at = definitions_time::first_start;
  password_hashing access_password_hash = password_hashing::argon2id;
  bool access_scram = false;
  bool access_strict_sends = true;
  std::optional<object_name> access_anonymous_login_user;
  std::optional<secret> access_anonymous_login_pass;

  string_list_setting auth_backends{"internal"};

  std::optional<std::string> oauth2_resource_server_id;
  std::optional<std::string> oauth2_issuer;
  std::optional<std::string> oauth2_jwks_uri;
  std::optional<std::filesystem::path> oauth2_ca_file;
  string_map_setting oauth2_signing_keys;
  std::optional<std::string> oauth2_default_key;
  string_list_setting oauth2_algorithms;
  bool oauth2_verify_aud = true;
  std::optional<std::string> oauth2_scope_prefix;
  string_list_setting oauth2_additional_scopes_key;
  string_map_setting oauth2_scope_aliases;
  string_list_setting oauth2_preferred_username_claims;
  std::chrono::milliseconds oauth2_timeout{};
  std::chrono::milliseconds oauth2_jwks_refresh_interval{};

  string_list_setting ldap_servers;
  bool ldap_starttls = true;
  std::optional<std::filesystem::path> ldap_ca_file;
  std::optional<std::filesystem::path> ldap_certificate;
  std::optional<std::filesystem::path> ldap_key;
  std::optional<std::string> ldap_user_dn_pattern;
  std::optional<std::string> ldap_user_base;
  std::optional<std::string> ldap_user_filter;
  std::optional<std::string> ldap_bind_dn;
  std::optional<secret> ldap_bind_password;
  std::optional<std::filesystem::path> ldap_bind_password_file;
  std::string ldap_member_attribute;
  std::optional<std::string> ldap_nested_group_base;
  std::chrono::milliseconds ldap_timeout{};
  std::chrono::milliseconds ldap_cache_ttl{};
  std::uint64_t ldap_threads = 0;
  std::vector<ldap_grant> ldap_grant_tables;

  protocol_address mqtt_listen;
  std::optional<listen_address> mqtt_tls_listen;
  object_name mqtt_vhost;
  object_name mqtt_exchange;
  bool mqtt_allow_anonymous = true;
  bool mqtt_ssl_cert_login = false;
  std::optional<login_source> mqtt_ssl_cert_client_id_from;
  bool mqtt_disconnect_on_unauthorized = true;
  std::uint64_t mqtt_max_connections = 0;
  std::chrono::seconds mqtt_max_session_expiry_interval_seconds{};
  std::chrono::seconds mqtt_max_keepalive{};
  byte_size mqtt_max_packet_size_authenticated;
  std::uint64_t mqtt_max_subscriptions = 0;
  std::uint64_t mqtt_max_retained = 0;
  std::uint64_t mqtt_topic_alias_maximum = 0;
  std::uint64_t mqtt_receive_maximum = 0;
  std::uint64_t mqtt_prefetch = 0;
  std::uint64_t mqtt_mailbox_soft_limit = 0;
  bool mqtt_retained_within_quota = true;
  bool mqtt_copy_per_subscription_id = true;

  protocol_address web_mqtt_listen;
  std::optional<listen_address> web_mqtt_tls_listen;
  url_path web_mqtt_ws_path;
  site_list web_mqtt_allow_origins;

  protocol_address stomp_listen;
  std::optional<listen_address> stomp_tls_listen;
  dialect_name stomp_dialect{};
  object_name stomp_default_vhost;
  std::optional<object_name> stomp_default_user;
  std::optional<secret> stomp_default_pass;
  object_name stomp_default_topic_exchange;
  bool stomp_default_nack_requeue = true;
  bool stomp_implicit_connect = false;
  bool stomp_ssl_cert_login = false;
  byte_size stomp_max_frame_size;
  std::uint64_t stomp_max_subscriptions = 0;

  protocol_address web_stomp_listen;
  std::optional<listen_address> web_stomp_tls_listen;
  url_path web_stomp_ws_path;
  site_list web_stomp_allow_origins;
  websocket_frame_type web_stomp_ws_frame{};
  bool web_stomp_use_http_auth = false;

  std::optional<listen_address> kafka_listen, kafka_tls_listen, kafka_advertise, kafka_tls_advertise;
  bool kafka_single_address = false;
  object_name kafka_vhost;
  std::optional<object_name> kafka_anonymous_user;
  bool kafka_auto_create = true;
  std::uint64_t kafka_max_connections = 0;
  byte_size kafka_max_request_size;
  std::uint64_t kafka_num_partitions = 1;
  string_map_setting kafka_topic_defaults;
  std::chrono::milliseconds kafka_min_session_timeout{}, kafka_max_session_timeout{};

  endpoint_settings zmtp_endpoints;
  std::chrono::seconds zmtp_heartbeat{};
  std::uint64_t zmtp_prefetch = 0;
  std::uint64_t zmtp_max_connections = 0;
  std::uint64_t zmtp_max_subscriptions = 0;
  std::uint64_t zmtp_subscriber_backlog = 0;

  protocol_address workers_listen;
  std::optional<listen_address> workers_tls_listen;
  site_list workers_allow_origins;
  std::uint64_t workers_max_connections = 0;
  std::chrono::milliseconds workers_silence_timeout{};
  bool workers_debug = false;
  std::vector<process_setting> workers_processes;  // See node/config/process_setting.hpp.

  std::optional<listen_address> tokens_listen, tokens_tls_listen;
  site_list tokens_allow_origins;
  std::uint64_t tokens_max_connections = 0;

  std::optional<listen_address> cluster_listen, cluster_advertise;
  address_list cluster_nodes;
  discovery_source cluster_discovery;
  std::uint64_t cluster_expected_nodes = 0;
  std::chrono::milliseconds cluster_forget_after{};
  std::optional<std::filesystem::path> cluster_discovery_ca, cluster_discovery_certificate,
      cluster_discovery_key, cluster_discovery_password_file;
  std::optional<std::filesystem::path> cluster_secret_file, cluster_previous_secret_file, cluster_certificate,
      cluster_key, cluster_ca;
  string_list_setting cluster_certificate_names;
  std::chrono::milliseconds cluster_down_after{};
  bool cluster_keeps_queues = true;
  bool cluster_standby = false;
  std::uint64_t cluster_groups_per_node = 0;
  std::string cluster_zone;
  bool cluster_spread = true;
  bool cluster_relay = true;
  std::chrono::milliseconds cluster_spread_after{};
  std::uint64_t cluster_busy_above = 0;

  std::uint64_t threads_io = 0;
  std::uint64_t threads_actors = 0;
  std::uint64_t threads_links = 0;

  collector_url otlp_endpoint;
  std::optional<std::filesystem::path> otlp_headers_file, otlp_ca_file;
  object_name otlp_service_name;
  std::chrono::milliseconds otlp_interval{}, otlp_timeout{};
  std::uint64_t otlp_queue_max = 0;

  std::chrono::milliseconds transactions_timeout{}, transactions_warn_after{},
      kafka_transaction_timeout_max{};

  // Whether amqp.listen and http.listen were set. Such a listener takes unencrypted logins in spite of a certificate.
  bool is_amqp_listen_explicit = false, is_http_listen_explicit = false;

  std::vector<std::string> hints;  // for the log: what was taken though it is another broker's
  std::string settings_file;       // that was read; empty: none

  std::string program_name = "posthornd";
  std::vector<added_setting> added;  // empty unless the program has a service
};

// The member that a setting fills. Its type says how the setting is written.
using setting_member = std::variant<
    std::string settings::*, std::filesystem::path settings::*, listen_address settings::*,
    std::uint64_t settings::*, std::chrono::seconds settings::*, std::chrono::milliseconds settings::*,
    byte_size settings::*, std::optional<byte_size> settings::*, log_level settings::*,
    log_format settings::*, std::optional<listen_address> settings::*,
    std::optional<std::filesystem::path> settings::*, network_list settings::*, memory_limit settings::*,
    certificate_check settings::*, login_source settings::*, product_name settings::*,
    prefetch_scope settings::*, object_name settings::*, std::optional<secret> settings::*,
    definitions_time settings::*, password_hashing settings::*, metrics_address settings::*,
    site_list settings::*, address_list settings::*, discovery_source settings::*, bool settings::*,
    collector_url settings::*, protocol_address settings::*, url_path settings::*, dialect_name settings::*,
    websocket_frame_type settings::*, std::optional<object_name> settings::*,
    std::optional<login_source> settings::*, endpoint_settings settings::*,
    std::optional<std::string> settings::*, string_list_setting settings::*, string_map_setting settings::*,
    std::vector<ldap_grant> settings::*>;

// One row of the table.
struct setting {
  std::string_view table;  // of the file: [amqp]
  std::string_view key;    // in that table: heartbeat
  std::string_view flag;   // --amqp-heartbeat; empty: every user of the machine could read it there
  std::string_view placeholder;
  // The default stands here as it is written in the environment. That of node.name is "": it comes from the host's name.
  std::string_view default_text;
  std::string_view help;  // one sentence fragment that fits a line of --help
  setting_member member;
  // For whole numbers, sizes and durations (in seconds, bytes and milliseconds).
  std::uint64_t min = 0;
  std::uint64_t max = UINT64_MAX;
  bool live = false;  // applied by SIGHUP, without a restart

  [[nodiscard]] std::string name() const;      // amqp.heartbeat
  [[nodiscard]] std::string variable() const;  // POSTHORN_AMQP_HEARTBEAT
  [[nodiscard]] std::string expected() const;  // "a whole number of seconds from 0 to 65535"
};

[[nodiscard]] std::span<const setting> setting_table();

// The settings in effect, and for each row of the table, in its order, where its value came from.
struct effective_settings {
  settings values;
  std::vector<origin> origins;
};

// The sources of settings besides the defaults. They are plain values, so that a test needs no process around them.
struct setting_sources {
  std::optional<std::filesystem::path> file;
  // Only variables that begin with POSTHORN_ or RABBITMQ_DEFAULT_ are looked at.
  std::map<std::string, std::string> environment;
  std::vector<std::pair<std::string, std::string>> command_line;  // flag and value; a later one wins
  std::string host_name = "localhost";                            // for the default of node.name
  std::string home;                                               // for ~ in paths; empty: there is none
  std::string data_dir;  // for the default of node.data_dir, where another than usual is needed
  program_description program{};
  bool is_for_worker = false;  // Of the node's settings, only the table [log] is used then.
  // The command line reads the file of any program, and cannot know its tables [app] and [worker].
  bool skips_added_tables = false;
};

// Reads the settings again, as on SIGHUP.
using settings_reader = std::function<result<effective_settings>()>;

// An error here is one sentence (or several lines of one sentence each) for the operator.
[[nodiscard]] result<effective_settings> load_settings(const setting_sources& sources);

// The same, of a file's text. `file_name` is used in errors and origins.
[[nodiscard]] result<effective_settings> load_settings(const setting_sources& sources,
                                                       std::string_view file_text,
                                                       std::string_view file_name);

// The value as a configuration file has it: 60, "2 GB". Nothing: the setting does not take this text.
[[nodiscard]] std::optional<std::string> toml_value(const setting& row, std::string_view text);

// The sources that this process has: its environment and its host's name.
[[nodiscard]] setting_sources sources_of_process();

// The rows whose values differ.
[[nodiscard]] std::vector<const setting*> changed_settings(const settings& before, const settings& after);

// A configuration file that says the same, with each value's origin as a comment.
[[nodiscard]] std::string print_config(const effective_settings& effective);

// The table of all settings as docs/reference/configuration.md carries it; a test compares the two.
[[nodiscard]] std::string setting_reference();

}  // namespace posthorn
