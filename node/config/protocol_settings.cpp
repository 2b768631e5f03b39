#include "node/config/protocol_settings.hpp"

#include "gateway/amqp10/gateway.hpp"
#include "gateway/kafka/gateway.hpp"
#include "gateway/listener_names.hpp"
#include "gateway/mqtt/gateway.hpp"
#include "gateway/stomp/gateway.hpp"
#include "gateway/worker/gateway.hpp"
#include "gateway/zmtp/gateway.hpp"
#include "node/config/part_settings.hpp"

namespace posthorn {
namespace {

gateway::listen_address listener_of(const std::optional<listen_address>& at) {
  if (!at) return {};
  return {gateway::listen_mode::fixed, at->host, at->port};
}

gateway::listen_address listener_of(const protocol_address& wanted, std::uint16_t usual_port) {
  if (wanted.is_auto) return {.mode = gateway::listen_mode::automatic, .port = usual_port};
  return listener_of(wanted.at);
}

// A gateway takes an empty list for "any origin", so "none" becomes an origin that no page has.
std::vector<std::string> origins_of(const site_list& allowed) {
  return allowed.sites.empty() ? std::vector<std::string>{"none"} : allowed.sites;
}

mqtt::settings mqtt_settings_of(const settings& chosen) {
  mqtt::settings out;
  out.vhost = chosen.mqtt_vhost.text;
  out.exchange = chosen.mqtt_exchange.text;
  out.allow_anonymous = chosen.mqtt_allow_anonymous;
  out.disconnect_on_unauthorized = chosen.mqtt_disconnect_on_unauthorized;
  out.ssl_cert_login = chosen.mqtt_ssl_cert_login;
  if (const auto from = chosen.mqtt_ssl_cert_client_id_from)
    out.ssl_cert_client_id_from = tls_login_of(*from);
  out.max_session_expiry_interval_seconds =
      static_cast<std::uint32_t>(chosen.mqtt_max_session_expiry_interval_seconds.count());
  out.max_packet_size_authenticated =
      static_cast<std::uint32_t>(chosen.mqtt_max_packet_size_authenticated.bytes);
  out.topic_alias_maximum = static_cast<std::uint16_t>(chosen.mqtt_topic_alias_maximum);
  out.mailbox_soft_limit = static_cast<std::uint32_t>(chosen.mqtt_mailbox_soft_limit);
  out.prefetch = static_cast<std::uint16_t>(chosen.mqtt_prefetch);
  out.receive_maximum = static_cast<std::uint16_t>(chosen.mqtt_receive_maximum);
  out.max_keepalive = static_cast<std::uint16_t>(chosen.mqtt_max_keepalive.count());
  out.max_subscriptions = static_cast<std::uint32_t>(chosen.mqtt_max_subscriptions);
  out.max_retained = chosen.mqtt_max_retained;
  return out;
}

stomp::settings stomp_settings_of(const settings& chosen) {
  stomp::settings out;
  if (chosen.stomp_dialect == dialect_name::activemq) out.dialect = stomp::dialect_kind::activemq;
  out.default_vhost = chosen.stomp_default_vhost.text;
  if (chosen.stomp_default_user) out.default_user = chosen.stomp_default_user->text;
  if (chosen.stomp_default_pass) out.default_pass = *chosen.stomp_default_pass;
  out.default_topic_exchange = chosen.stomp_default_topic_exchange.text;
  out.default_nack_requeue = chosen.stomp_default_nack_requeue;
  out.implicit_connect = chosen.stomp_implicit_connect;
  out.ssl_cert_login = chosen.stomp_ssl_cert_login;
  out.max_frame_size = chosen.stomp_max_frame_size.bytes;
  out.max_subscriptions = static_cast<std::uint32_t>(chosen.stomp_max_subscriptions);
  out.ws_binary_frames = chosen.web_stomp_ws_frame == websocket_frame_type::binary;
  out.ws_use_http_auth = chosen.web_stomp_use_http_auth;
  return out;
}

gateway::protocol_entry mqtt_entry_of(const settings& chosen) {
  return {.gateway = mqtt::make_gateway(mqtt_settings_of(chosen)),
          .listen = listener_of(chosen.mqtt_listen, gateway::usual_mqtt_ports.tcp),
          .tls_listen = listener_of(chosen.mqtt_tls_listen),
          .web_listen = listener_of(chosen.web_mqtt_listen, gateway::usual_mqtt_ports.websocket),
          .web_tls_listen = listener_of(chosen.web_mqtt_tls_listen),
          .ws_path = chosen.web_mqtt_ws_path.text,
          .allow_origins = origins_of(chosen.web_mqtt_allow_origins),
          .connection_max = chosen.mqtt_max_connections};
}

gateway::protocol_entry stomp_entry_of(const settings& chosen) {
  return {.gateway = stomp::make_gateway(stomp_settings_of(chosen)),
          .listen = listener_of(chosen.stomp_listen, gateway::usual_stomp_ports.tcp),
          .tls_listen = listener_of(chosen.stomp_tls_listen),
          .web_listen = listener_of(chosen.web_stomp_listen, gateway::usual_stomp_ports.websocket),
          .web_tls_listen = listener_of(chosen.web_stomp_tls_listen),
          .ws_path = chosen.web_stomp_ws_path.text,
          .allow_origins = origins_of(chosen.web_stomp_allow_origins)};
}

kafka::settings kafka_settings_of(const settings& chosen) {
  kafka::settings out;
  if (const auto& at = chosen.kafka_advertise) out.advertise = {at->host, at->port};
  if (const auto& at = chosen.kafka_tls_advertise) out.tls_advertise = {at->host, at->port};
  out.single_address = chosen.kafka_single_address;
  out.vhost = chosen.kafka_vhost.text;
  out.anonymous_user = chosen.kafka_anonymous_user.value_or(object_name{}).text;
  out.auto_create = chosen.kafka_auto_create;
  out.max_request_size = chosen.kafka_max_request_size.bytes;
  out.num_partitions = static_cast<std::int32_t>(chosen.kafka_num_partitions);
  out.topic_defaults = chosen.kafka_topic_defaults;
  out.min_session_timeout = chosen.kafka_min_session_timeout;
  out.max_session_timeout = chosen.kafka_max_session_timeout;
  return out;
}

gateway::protocol_entry kafka_entry_of(const settings& chosen) {
  return {.gateway = kafka::make_gateway(kafka_settings_of(chosen)),
          .listen = listener_of(chosen.kafka_listen),
          .tls_listen = listener_of(chosen.kafka_tls_listen),
          .connection_max = chosen.kafka_max_connections};
}

gateway::protocol_entry amqp10_entry_of(const settings& chosen) {
  amqp10::settings own;
  own.speaks_as_rabbitmq = chosen.amqp_product == product_name::rabbitmq;
  own.heartbeat = chosen.amqp_heartbeat;
  own.frame_max = static_cast<std::uint32_t>(chosen.amqp_frame_max);
  own.session_max_per_connection = static_cast<std::uint16_t>(chosen.amqp_session_max_per_connection);
  own.link_max_per_session = static_cast<std::uint32_t>(chosen.amqp_link_max_per_session);
  return {.gateway = amqp10::make_gateway(own),
          .listen = {gateway::listen_mode::shared},
          .web_listen = listener_of(chosen.web_amqp_listen, gateway::usual_web_amqp_port),
          .web_tls_listen = listener_of(chosen.web_amqp_tls_listen),
          .ws_path = chosen.web_amqp_ws_path.text,
          .allow_origins = origins_of(chosen.web_amqp_allow_origins)};
}

zmtp::endpoint zmtp_endpoint_of(const endpoint_setting& given) {
  zmtp::endpoint out;
  if (!given.vhost.text.empty()) out.vhost = given.vhost.text;
  if (!given.exchange.text.empty()) out.exchange = given.exchange.text;
  out.queue = given.queue.text;
  if (given.is_plain) out.mechanism = zmtp::mechanism_kind::plain;
  out.confirm = given.confirm;
  return out;
}

gateway::protocol_entry zmtp_entry_of(const settings& chosen) {
  zmtp::settings own;
  own.heartbeat = static_cast<std::uint16_t>(chosen.zmtp_heartbeat.count());
  own.prefetch = static_cast<std::uint16_t>(chosen.zmtp_prefetch);
  own.max_subscriptions = static_cast<std::uint32_t>(chosen.zmtp_max_subscriptions);
  own.subscriber_backlog = static_cast<std::uint32_t>(chosen.zmtp_subscriber_backlog);
  gateway::protocol_entry entry{.connection_max = chosen.zmtp_max_connections};
  for (const auto& one : chosen.zmtp_endpoints) {
    own.endpoints.push_back(zmtp_endpoint_of(one));
    entry.endpoints.push_back(listener_of(one.listen));
  }
  entry.gateway = zmtp::make_gateway(std::move(own));
  return entry;
}

gateway::protocol_entry workers_entry_of(const settings& chosen) {
  const gateway::listen_address shared_ports{gateway::listen_mode::shared};
  return {.gateway = worker_gateway::make_gateway({chosen.workers_silence_timeout, chosen.workers_debug}),
          .web_listen = chosen.workers_listen.is_auto ? shared_ports : listener_of(chosen.workers_listen.at),
          .web_tls_listen = listener_of(chosen.workers_tls_listen),
          .allow_origins = origins_of(chosen.workers_allow_origins),
          .connection_max = chosen.workers_max_connections};
}

gateway::protocol_entry tokens_entry_of(const settings& chosen) {
  return {.gateway = worker_gateway::make_gateway(
              {.silence_timeout = chosen.workers_silence_timeout, .takes_only_tokens = true}),
          .web_listen = listener_of(chosen.tokens_listen),
          .web_tls_listen = listener_of(chosen.tokens_tls_listen),
          .allow_origins = origins_of(chosen.tokens_allow_origins),
          .connection_max = chosen.tokens_max_connections};
}

}  // namespace

std::vector<gateway::protocol_entry> protocols_of(const settings& chosen) {
  std::vector out{mqtt_entry_of(chosen),   stomp_entry_of(chosen), kafka_entry_of(chosen),
                  amqp10_entry_of(chosen), zmtp_entry_of(chosen),  workers_entry_of(chosen)};
  if (chosen.tokens_listen || chosen.tokens_tls_listen) out.push_back(tokens_entry_of(chosen));
  return out;
}

}  // namespace posthorn
