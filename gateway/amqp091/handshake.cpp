#include "gateway/amqp091/handshake.hpp"

#include "access/access_registry.hpp"
#include "base/readable_text.hpp"
#include "base/version.hpp"
#include "gateway/amqp091/connection.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/link_parcel.hpp"

#include <span>
#include <utility>

namespace posthorn::amqp091 {

namespace {

constexpr std::uint32_t frame_min_size = 4096;
// The mechanism of those whose certificate names a user; offered to them only.
constexpr std::string_view external = "EXTERNAL";

// Returns the encoded field table without its length.
std::string current_server_properties(const gateway::server_context& server,
                                      const server_settings& settings) {
  // connection.start has to fit into the smallest frame of the protocol, which has 4,096 bytes.
  constexpr std::size_t name_size_max = 2048;
  const auto given = server.node.access()->cluster_name();
  const std::string cluster_name{
      cut_between_characters(given.empty() ? server.default_cluster_name : given, name_size_max)};
  field_table capabilities;
  for (const auto* name : {"publisher_confirms", "exchange_exchange_bindings", "basic.nack",
                           "consumer_cancel_notify", "connection.blocked", "consumer_priorities",
                           "authentication_failure_close", "per_consumer_qos", "direct_reply_to"}) {
    capabilities.add(name, field_value::of_bool(true));
  }
  capabilities.add(std::string{parcel_capability}, field_value::of_bool(true));
  field_table properties;
  properties.add("capabilities", field_value::of_table(std::move(capabilities)));
  properties.add("cluster_name", field_value::of_string(cluster_name));
  properties.add("copyright", field_value::of_string("Posthorn contributors"));
  properties.add("information", field_value::of_string("This is Posthorn " + settings.version +
                                                       ", which speaks as RabbitMQ " +
                                                       std::string{compatible_version} + " does."));
  properties.add("platform", field_value::of_string("Posthorn " + settings.version));
  const bool as_rabbitmq = settings.speaks_as_rabbitmq;
  properties.add("product", field_value::of_string(as_rabbitmq ? "RabbitMQ" : "Posthorn"));
  properties.add("version",
                 field_value::of_string(as_rabbitmq ? std::string{compatible_version} : settings.version));
  std::string out;
  encode_table(properties, out);
  return out.substr(4);
}

}  // namespace

void handshake::on_header() {
  step_ = step::start;
  const auto properties = current_server_properties(connection_.client().server(), connection_.settings());
  connection_.send(
      0, method::connection_start{
             0, 9, std::as_bytes(std::span{properties}),
             connection_.client().certificate_user().empty() ? "PLAIN AMQPLAIN" : "PLAIN AMQPLAIN EXTERNAL",
             "en_US"});
}

void handshake::on_frame(const frame& f) {
  if (step_ == step::login) return connection_.stall();
  if (f.type == frame_type::heartbeat) return connection_.on_heartbeat(f);
  if (f.type != frame_type::method) {
    connection_.refuse(reply_code::unexpected_frame, "a content frame before the connection is open");
    return;
  }
  const auto decoded = decode_method(f.payload);
  if (!decoded) {
    const auto& e = decoded.error();
    connection_.refuse(e.code, e.explanation, e.method);
    return;
  }
  const auto& m = *decoded;
  if (f.channel != 0) {
    connection_.refuse(reply_code::channel_error, "a channel's method before the connection is open",
                       method_id_of(m));
    return;
  }
  if (std::holds_alternative<method::connection_close>(m)) return connection_.on_client_close();
  if (step_ == step::start) {
    if (const auto* ok = std::get_if<method::connection_start_ok>(&m)) return on(*ok);
  } else if (step_ == step::tune) {
    if (const auto* ok = std::get_if<method::connection_tune_ok>(&m)) return on(*ok);
  } else if (const auto* open = std::get_if<method::connection_open>(&m)) {
    return on(*open);
  }
  const auto* state = step_ == step::start ? "starting" : step_ == step::tune ? "tuning" : "opening";
  connection_.refuse(reply_code::channel_error, std::string{"unexpected method in connection state "} + state,
                     method_id_of(m));
}

// --- the login ----------------------------------------------------------------------------------------------------

void handshake::on(const method::connection_start_ok& m) {
  const auto properties = decode_table(m.client_properties);
  if (!properties) {
    connection_.refuse(reply_code::syntax_error, properties.error().text, id_of<method::connection_start_ok>);
    return;
  }
  const auto* found = properties->find("capabilities");
  if (const auto* capabilities = found != nullptr ? as_table(*found) : nullptr) {
    const auto has = [&](std::string_view name) {
      const auto* value = capabilities->find(name);
      return value != nullptr && as_bool(*value).value_or(false);
    };
    terms_.wants_cancel_notify = has("consumer_cancel_notify");
    terms_.wants_blocked = has("connection.blocked");
    wants_failure_close_ = has("authentication_failure_close");
  }
  // For those who look who is there. Nobody needs more of a client that talks much.
  constexpr std::size_t properties_kept_max = 4096;
  if (m.client_properties.size() <= properties_kept_max) {
    properties_.assign(reinterpret_cast<const char*>(m.client_properties.data()), m.client_properties.size());
  }
  log_in(m.mechanism, m.response);
}

void handshake::log_in(std::string_view mechanism, std::string_view response) {
  std::string user, password;
  auto by = gateway::login_by::malformed;
  if (mechanism == external && !connection_.client().certificate_user().empty()) {
    by = gateway::login_by::certificate;
  } else if (mechanism == "PLAIN") {
    // Authorization id, user, password; a zero octet before each of the latter. Nobody acts for somebody else.
    const auto first = response.find('\0');
    const auto second = first == std::string_view::npos ? first : response.find('\0', first + 1);
    if (second != std::string_view::npos) {
      user = response.substr(first + 1, second - first - 1);
      password = response.substr(second + 1);
      if (first == 0 || response.substr(0, first) == user) by = gateway::login_by::password;
    }
  } else if (mechanism == "AMQPLAIN") {
    if (const auto table = decode_table(std::as_bytes(std::span{response}))) {
      const auto* login = table->find("LOGIN");
      const auto* secret = table->find("PASSWORD");
      if (login != nullptr && secret != nullptr) {
        user = as_string(*login).value_or("");
        password = as_string(*secret).value_or("");
        by = gateway::login_by::password;
      }
    }
  } else {
    connection_.refuse(reply_code::command_invalid,
                       "unknown authentication mechanism '" + std::string{mechanism.substr(0, 64)} + "'",
                       id_of<method::connection_start_ok>);
    return;
  }
  mechanism_ = mechanism;
  step_ = step::login;
  connection_.log_in({by, std::move(user), std::move(password), mechanism_});
}

void handshake::on_login(bool is_accepted) {
  if (is_accepted) {
    const auto& offered = connection_.settings();
    step_ = step::tune;
    connection_.send(0, method::connection_tune{offered.channel_max, offered.frame_max,
                                                static_cast<std::uint16_t>(offered.heartbeat.count())});
    return;
  }
  if (!wants_failure_close_) return connection_.on_failed_login();  // [amqp 69]
  connection_.refuse(reply_code::access_refused,
                     connection_.client().login_refusal(login_refused(mechanism_).text));
}

// --- limits, and the virtual host -----------------------------------------------------------------------------------

void handshake::on(const method::connection_tune_ok& m) {
  const auto& offered = connection_.settings();
  const auto about = id_of<method::connection_tune_ok>;
  const auto too_high = [&](const char* what, std::uint64_t value, std::uint64_t limit) {
    connection_.refuse(reply_code::not_allowed,
                       std::string{"negotiated "} + what + " = " + std::to_string(value) +
                           (value == 0 ? " (no limit)" : "") + " is higher than the maximum allowed value (" +
                           std::to_string(limit) + ")",
                       about);
  };
  // No limit is more than any limit [amqp 72].
  if (offered.channel_max != 0 && (m.channel_max == 0 || m.channel_max > offered.channel_max)) {
    return too_high("channel_max", m.channel_max, offered.channel_max);
  }
  if (offered.frame_max != 0 && (m.frame_max == 0 || m.frame_max > offered.frame_max)) {
    return too_high("frame_max", m.frame_max, offered.frame_max);
  }
  if (m.frame_max != 0 && m.frame_max < frame_min_size) {
    connection_.refuse(reply_code::not_allowed,
                       "negotiated frame_max = " + std::to_string(m.frame_max) +
                           " is lower than the minimum allowed value (" + std::to_string(frame_min_size) +
                           ")",
                       about);
    return;
  }
  terms_.channel_max = m.channel_max;
  terms_.frame_max = m.frame_max != 0 ? m.frame_max : offered.frame_max;
  terms_.heartbeat = std::chrono::seconds{m.heartbeat};
  connection_.set_frame_max(terms_.frame_max);
  step_ = step::open;
}

void handshake::on(const method::connection_open& m) {
  const auto no = connection_.client().session().open(
      {.vhost = std::string{m.virtual_host}, .protocol = "AMQP 0-9-1", .properties = std::move(properties_)});
  if (!no) return connection_.admit(terms_);
  const bool is_forced = no->why == gateway::open_refusal::kind::use_another_node;
  connection_.refuse(is_forced ? reply_code::connection_forced : reply_code::not_allowed, no->text,
                     id_of<method::connection_open>);  // [amqp 70]
}

}  // namespace posthorn::amqp091
