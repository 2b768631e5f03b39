#include "node/config/rabbitmq_config.hpp"

#include "node/config/settings.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <string>

namespace rabbitmq_config_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

settings settings_of(const std::string& toml) {
  CAPTURE(toml);
  const auto loaded = load_settings(setting_sources{}, toml, "imported.toml");
  if (!loaded) FAIL(loaded.error().text);
  return loaded->values;
}

std::string why_not(std::string_view text, std::string_view key) {
  const auto imported = import_rabbitmq_config(text).value();
  const auto found =
      std::find_if(imported.rest.begin(), imported.rest.end(), [&](const auto& r) { return r.key == key; });
  return found == imported.rest.end() ? std::string{} : found->why;
}

}  // namespace

TEST_CASE("the keys that people carry over become settings of the same meaning", "[rabbitmq_config]") {
  const auto imported = import_rabbitmq_config(R"(## orders
listeners.tcp.default = 5673
heartbeat = 30   # seconds
channel_max = 0
connection_max = infinity
max_message_size = 1048576
handshake_timeout = 15000
consumer_timeout = 7200000
default_user = carol
default_pass = 's3#cret'
default_vhost = team
default_permissions.configure = .*
vm_memory_high_watermark.relative = 0.7
disk_free_limit.absolute = 2GB
load_definitions = /etc/rabbitmq/definitions.json
management.tcp.port = 15673
management.tcp.ip = 127.0.0.1
log.console.level = warning
)")
                            .value();
  CHECK(imported.rest.empty());
  CHECK(imported.taken == 17);
  const auto s = settings_of(imported.toml);
  CHECK(s.amqp_listen == listen_address{"*", 5673});
  CHECK(s.amqp_heartbeat == 30s);
  CHECK(s.amqp_channel_max == 65535);
  CHECK(s.amqp_connection_max == 0);
  CHECK(s.amqp_message_size_max.bytes == 1ULL << 20);
  CHECK(s.amqp_handshake_timeout == 15s);
  CHECK(s.amqp_consumer_timeout == 2h);
  CHECK(s.access_default_user.text == "carol");
  CHECK(s.access_default_password->reveal() == "s3#cret");
  CHECK(s.access_default_vhost.text == "team");
  CHECK(s.memory_high_watermark == memory_limit{0.7, 0});
  CHECK(s.store_disk_free_min->bytes == 2'000'000'000);
  CHECK(s.access_definitions == "/etc/rabbitmq/definitions.json");
  CHECK(s.access_definitions_at == definitions_time::each_start);
  CHECK(s.http_listen == listen_address{"127.0.0.1", 15673});
  CHECK(s.level == log_level::warning);
}

TEST_CASE("TLS of RabbitMQ is that of the node", "[rabbitmq_config]") {
  const auto imported = import_rabbitmq_config(R"(listeners.ssl.default = 5671
ssl_options.cacertfile = /etc/tls/ca.pem
ssl_options.certfile = /etc/tls/cert.pem
ssl_options.keyfile = /etc/tls/key.pem
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = true
ssl_cert_login_from = subject_alternative_name
ssl_cert_login_san_type = email
ssl_options.versions.1 = tlsv1.3
management.ssl.port = 15671
)")
                            .value();
  const auto s = settings_of(imported.toml);
  CHECK(s.amqp_tls_listen == listen_address{"*", 5671});
  CHECK(s.http_tls_listen == listen_address{"*", 15671});
  CHECK(s.tls_ca == "/etc/tls/ca.pem");
  CHECK(s.tls_certificate == "/etc/tls/cert.pem");
  CHECK(s.tls_key == "/etc/tls/key.pem");
  CHECK(s.tls_verify == certificate_check::required);
  CHECK(s.tls_login_from == login_source::san_email);
  REQUIRE(imported.rest.size() == 1);
  CHECK(imported.rest[0].line == 9);
}

TEST_CASE("keys of metrics, web sites and password hashes become settings", "[rabbitmq_config]") {
  const auto imported = import_rabbitmq_config(R"(prometheus.tcp.port = 9419
management.cors.allow_origins.1 = https://a.example.org
management.cors.allow_origins.2 = https://b.example.org
password_hashing_module = rabbit_password_hashing_sha256
proxy_protocol = false
)")
                            .value();
  CHECK(imported.rest.empty());
  const auto s = settings_of(imported.toml);
  CHECK(s.http_metrics_listen.at == listen_address{"*", 9419});
  CHECK(s.http_allow_origins.sites.size() == 2);
  CHECK(s.access_password_hash == password_hashing::sha256);
  CHECK(why_not("queue_leader_locator = balanced", "queue_leader_locator").find("queue-leader-locator") !=
        std::string::npos);
}

TEST_CASE("True is true, and a word that is neither true nor false is named", "[rabbitmq_config]") {
  const std::string key = "ssl_options.fail_if_no_peer_cert";
  const auto text = "ssl_options.verify = verify_peer\n" + key;
  CHECK(import_rabbitmq_config(text + " = True").value().toml.find("required") != std::string::npos);
  CHECK(why_not(text + " = yes", key) == "the value yes is not valid");
}

TEST_CASE("units are RabbitMQ's", "[rabbitmq_config]") {
  const auto free_of = [](const std::string& value) {
    return settings_of(import_rabbitmq_config("disk_free_limit.absolute = " + value).value().toml)
        .store_disk_free_min->bytes;
  };
  CHECK(free_of("1G") == 1ULL << 30);
  CHECK(free_of("1GiB") == 1ULL << 30);
  CHECK(free_of("1GB") == 1'000'000'000);
  CHECK(free_of("50000000") == 50'000'000);
}

TEST_CASE("what cannot be taken is listed with its line and the reason", "[rabbitmq_config]") {
  CHECK(
      why_not("cluster_formation.peer_discovery_backend = consul", "cluster_formation.peer_discovery_backend")
          .find("docs/operating/discovery.md") != std::string::npos);
  CHECK(why_not("disk_free_limit.relative = 2.0", "disk_free_limit.relative").find("store.disk_free_min") !=
        std::string::npos);
  CHECK(why_not("heartbeat = often", "heartbeat").find("amqp.heartbeat takes") != std::string::npos);
  CHECK_FALSE(why_not("no.such.key = 1", "no.such.key").empty());
  CHECK_FALSE(why_not("heartbeat 60", "heartbeat").empty());
  CHECK_FALSE(why_not("default_pass = encrypted:abc", "default_pass").empty());
  CHECK_FALSE(
      why_not("listeners.tcp.1 = 10.0.0.1:5672\nlisteners.tcp.2 = 10.0.0.2:5672", "listeners.tcp.2").empty());
  CHECK(why_not("listeners.tcp.1 = 0.0.0.0:5672\nlisteners.tcp.2 = :::5672", "listeners.tcp.2").empty());
}

TEST_CASE("a configuration that Windows has saved says the same", "[rabbitmq_config]") {
  CHECK(settings_of(import_rabbitmq_config("\xEF\xBB\xBFheartbeat = 30\r\nchannel_max = 9\r\n").value().toml)
            .amqp_channel_max == 9);
}

TEST_CASE("a control character in a key does not break the imported file", "[rabbitmq_config]") {
  const auto toml = import_rabbitmq_config("listeners.tcp.a\x15z = 5673").value().toml;
  CHECK(settings_of(toml).amqp_listen.port == 5673);
  CHECK(toml.find("# listeners.tcp.a?z\n") != std::string::npos);
}

TEST_CASE("an imported MQTT session ends after a day, as in RabbitMQ", "[rabbitmq_config]") {
  const auto toml = import_rabbitmq_config("heartbeat = 30").value().toml;
  CHECK(settings_of(toml).mqtt_max_session_expiry_interval_seconds == 24h);
  CHECK(settings_of("").mqtt_max_session_expiry_interval_seconds == 4294967295s);
}

TEST_CASE("the import skips and reports a variable that is not UTF-8", "[rabbitmq_config]") {
  const auto latin1 = [](const char*) { return "/caf\xE9"; };
  const auto imported =
      import_rabbitmq_config("channel_max = 9\nssl_options.cacertfile = $(CA)", {}, latin1).value();
  CHECK(settings_of(imported.toml).amqp_channel_max == 9);
  REQUIRE(imported.rest.size() == 1);
  CHECK(imported.rest[0].key == "ssl_options.cacertfile");
  CHECK(imported.rest[0].why.find("not UTF-8") != std::string::npos);
}

TEST_CASE("the older format of Erlang terms is recognised", "[rabbitmq_config]") {
  const auto refused =
      import_rabbitmq_config("%% -*- mode: erlang -*-\n[\n {rabbit, [{tcp_listeners, [5672]}]}\n].\n");
  REQUIRE(refused.has_error());
  CHECK(refused.error().text.find("Erlang term format") != std::string::npos);
}

TEST_CASE("a configuration of RabbitMQ is known from one of ours", "[rabbitmq_config]") {
  CHECK(is_rabbitmq_config("listeners.tcp.default = 5672\n"));
  CHECK(is_rabbitmq_config("# a comment\ndefault_user = carol\ndefault_pass = x\n"));
  CHECK(is_rabbitmq_config("[{rabbit, []}].\n"));
  CHECK_FALSE(is_rabbitmq_config("[amqp]\nheartbeat = 30\nchannel_max = 5\n"));
  CHECK_FALSE(is_rabbitmq_config(""));
  const auto loaded = load_settings(setting_sources{}, "listeners.tcp.default = 5672\n", "rabbitmq.conf");
  REQUIRE(loaded.has_error());
  CHECK(
      loaded.error().text ==
      "rabbitmq.conf: this is a RabbitMQ configuration file: `posthorn import-config rabbitmq.conf` converts "
      "it for "
      "posthornd");
}

TEST_CASE("the keys of RabbitMQ's MQTT and STOMP plugins are translated", "[rabbitmq_config]") {
  const auto imported = import_rabbitmq_config(R"(
ssl_options.certfile = /etc/node.pem
mqtt.listeners.tcp = none
mqtt.listeners.ssl.default = 8883
mqtt.allow_anonymous = false
mqtt.max_session_expiry_interval_seconds = infinity
mqtt.max_connections = infinity
mqtt.exchange = devices
stomp.listeners.tcp.1 = 10.0.0.7:61613
stomp.default_user = chat
stomp.default_pass = s3cret
web_mqtt.tcp.ip = ::1
web_mqtt.ws_path = /mqtt
web_stomp.ssl.ip = 10.0.0.7
web_stomp.ssl.port = 15673
web_stomp.tcp.port = 8080
web_stomp.ws_frame = binary
web_stomp.allow_origins.1 = https://a.example
management.cors.allow_origins.1 = https://ops.example
web_stomp.allow_origins.2 = https://b.example
anonymous_login_user = none
)")
                            .value();
  CHECK(imported.rest.empty());
  CHECK(imported.has_password);
  const auto s = settings_of(imported.toml);
  CHECK(s.mqtt_listen == protocol_address{false});
  CHECK(s.mqtt_tls_listen == listen_address{"*", 8883});
  CHECK_FALSE(s.mqtt_allow_anonymous);
  CHECK(s.mqtt_max_session_expiry_interval_seconds == 4294967295s);
  CHECK(s.mqtt_max_connections == 0);
  CHECK(s.mqtt_exchange.text == "devices");
  CHECK(s.stomp_listen.at == listen_address{"10.0.0.7", 61613});
  CHECK(s.stomp_default_pass->reveal() == "s3cret");
  CHECK(s.web_mqtt_listen.at == listen_address{"::1", 15675});
  CHECK(s.web_mqtt_ws_path.text == "/mqtt");
  CHECK(s.web_stomp_listen.at == listen_address{"*", 8080});
  CHECK(s.web_stomp_tls_listen == listen_address{"10.0.0.7", 15673});
  CHECK(s.web_stomp_ws_frame == websocket_frame_type::binary);
  CHECK(s.web_stomp_allow_origins == site_list{{"https://a.example", "https://b.example"}});
  CHECK_FALSE(s.access_anonymous_login_user);
}

TEST_CASE("an invalid address of a WebSocket listener opens no port", "[rabbitmq_config]") {
  const std::string text = "web_mqtt.tcp.port = 8080\nweb_mqtt.tcp.ip = 10.0.0.0/8\n";
  CHECK_FALSE(why_not(text, "web_mqtt.tcp.ip").empty());
  CHECK(settings_of(import_rabbitmq_config(text).value().toml).web_mqtt_listen.is_auto);
}

TEST_CASE("a key that both brokers have does not make a file RabbitMQ's", "[rabbitmq_config]") {
  CHECK(settings_of("mqtt.prefetch = 7\n").mqtt_prefetch == 7);
  CHECK(is_rabbitmq_config("mqtt.prefetch = 7\nmqtt.listeners.tcp.1 = 1883\n"));
}

TEST_CASE("a line that cannot be imported is reported without its password", "[rabbitmq_config]") {
  for (const auto* line : {"default_pass sesame", "default_pass: sesame",
                           "default_pass:sesame==", "default_pas sesame=1", "sesame", "sesame==",
                           "auth_ldap.other_bind.password sesame=", "listeners.tcp.1 = amqp://u:sesame@h"}) {
    const auto rest = import_rabbitmq_config(line).value().rest;
    CAPTURE(line);
    REQUIRE(rest.size() == 1);
    CHECK(rest.front().line == 1);
    CHECK((rest.front().key + rest.front().why).find("sesame") == std::string::npos);
  }
}

}  // namespace rabbitmq_config_test
