// The protocol headers, SASL, and open.
#include "gateway/amqp10/connection.hpp"

#include "base/readable_text.hpp"
#include "base/version.hpp"
#include "mailbox/message/amqp10_fields.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

namespace {

constexpr std::string_view vhost_hostname_prefix = "vhost:";
constexpr std::size_t container_id_size_max = 1024;
constexpr std::chrono::milliseconds idle_timeout_min{100};

// The response has an authorization id, the user and the password, separated by NUL (RFC 4616).
gateway::login_request plain_login(std::string_view response) {
  const auto first = response.find('\0');
  const auto second = first == std::string_view::npos ? first : response.find('\0', first + 1);
  if (second == std::string_view::npos) return {gateway::login_by::malformed};
  const auto name = response.substr(first + 1, second - first - 1);
  const bool acts_as_itself = first == 0 || response.substr(0, first) == name;
  return {acts_as_itself ? gateway::login_by::password : gateway::login_by::malformed, std::string{name},
          std::string{response.substr(second + 1)}};
}

std::string_view open_condition(gateway::open_refusal::kind why) noexcept {
  using kind = gateway::open_refusal::kind;
  switch (why) {
    case kind::no_vhost: return condition::not_found;
    case kind::access_refused: return condition::unauthorized_access;
    case kind::limit_reached: return condition::resource_limit_exceeded;
    case kind::unavailable:
    case kind::use_another_node: break;
  }
  return condition::connection_forced;
}

}  // namespace

void connection::send_header(std::string_view header) {
  // Over WebSocket, a header is a message of its own.
  transport_.end_message(/*is_text=*/false);
  transport_.out() += header;
  transport_.end_message(/*is_text=*/false);
}

void connection::on_header(std::string_view header) {
  if (phase_ == phase::second_header) {
    send_header(amqp_header);
    if (header != amqp_header)
      return transport_.close_for_error("the header after SASL is not that of AMQP 1.0");
    phase_ = phase::opening;
    return;
  }
  if (header == amqp_header) {
    return broker_.log_in({gateway::login_by::anonymous}, awaited([this](broker::login verdict) {
                            const bool is_accepted = verdict == broker::login::accepted;
                            send_header(is_accepted ? amqp_header : sasl_header);
                            if (!is_accepted) return transport_.close("it has to log in with SASL");
                            phase_ = phase::opening;
                          }));
  }
  send_header(sasl_header);
  if (header != sasl_header) return transport_.close_for_error("its protocol header is not supported");
  symbol_list offered;
  if (!transport_.certificate_user().empty()) offered.emplace_back("EXTERNAL");
  offered.emplace_back("PLAIN");
  if (transport_.is_from_loopback() && !transport_.server().settings.anonymous_login_user.empty())
    offered.emplace_back("ANONYMOUS");
  send(0, sasl_mechanisms{std::move(offered)});
  phase_ = phase::sasl_init;
}

void connection::on_sasl(const frame& given) {
  using gateway::login_by;
  const auto decoded = decode_sasl(given.body);
  // The decoder's text stays out of the log, because the frame contains a password.
  if (given.type != frame_type::sasl || !decoded)
    return fail({condition::decode_error, "malformed SASL frame"});
  if (const auto* later = std::get_if<sasl_response>(&*decoded);
      later != nullptr && phase_ == phase::sasl_response)
    return log_in(plain_login(later->response));
  const auto* init = std::get_if<sasl_init>(&*decoded);
  if (init == nullptr || phase_ != phase::sasl_init)
    return fail({condition::illegal_state, "unexpected SASL frame"});
  if (init->mechanism == "ANONYMOUS") return log_in({login_by::anonymous});
  if (init->mechanism == "EXTERNAL") return log_in({login_by::certificate});
  if (init->mechanism != "PLAIN") {
    send(0, sasl_outcome{sasl_code::auth});
    return transport_.close_for_error("unknown SASL mechanism " + one_line(quoted_excerpt(init->mechanism)));
  }
  if (init->initial_response) return log_in(plain_login(*init->initial_response));
  send(0, sasl_challenge{});
  phase_ = phase::sasl_response;
}

void connection::log_in(gateway::login_request login) {
  broker_.log_in(
      std::move(login), awaited([this](broker::login verdict) {
        phase_ = phase::second_header;
        if (verdict == broker::login::accepted) return send(0, sasl_outcome{sasl_code::ok});
        send(0, sasl_outcome{verdict == broker::login::overloaded ? sasl_code::sys_temp : sasl_code::auth});
        transport_.close("the login was refused");
      }));
}

void connection::on_open(const open_frame& given) {
  if (given.max_frame_size < min_max_frame_size)
    return fail({condition::invalid_field, "max-frame-size must be at least 512"});
  send_size_max_ = given.max_frame_size;
  const std::chrono::milliseconds peer_timeout{given.idle_time_out};
  if (peer_timeout.count() != 0 && peer_timeout < idle_timeout_min)
    return fail({condition::not_allowed, "idle-time-out must be 0 or at least 100 ms"});
  if (std::max(given.container_id.size(), given.hostname.size()) > container_id_size_max)
    return fail({condition::invalid_field, "container-id and hostname may have at most 1024 bytes"});

  gateway::open_request wanted{"/", "AMQP 1-0", std::string{given.container_id},
                               argument_bytes(to_table(given.properties))};
  if (given.hostname.starts_with(vhost_hostname_prefix))
    wanted.vhost = given.hostname.substr(vhost_hostname_prefix.size());
  if (const auto why = broker_.open(std::move(wanted))) return fail({open_condition(why->why), why->text});

  channel_max_ = std::min(channel_max_, given.channel_max);
  send_open(/*is_refusal=*/false);
  phase_ = phase::open;
  idle_ = {config_.heartbeat, peer_timeout};
  if (idle_.tick().count() != 0) transport_.set_timer(idle_.tick());
}

void connection::send_open(bool is_refusal) {
  const auto& server = transport_.server();
  const auto& version = server.settings.version;
  // The frame has to fit the smallest max-frame-size.
  const auto shortened = [this](std::string_view name) {
    return cut_between_characters(name, send_size_max_ / 8);
  };
  std::string cluster_name{server.node.access()->cluster_name()};
  if (cluster_name.empty()) cluster_name = server.default_cluster_name;
  std::string properties;
  writer{properties}.map([&](writer& w) {
    if (is_refusal) {
      // Qpid JMS then waits for the close that says why.
      w.symbol("amqp:connection-establishment-failed").boolean(true);
      return;
    }
    w.symbol("product").string(config_.speaks_as_rabbitmq ? "RabbitMQ" : "Posthorn");
    w.symbol("version").string(config_.speaks_as_rabbitmq ? compatible_version : std::string_view{version});
    w.symbol("platform").string("Posthorn " + version);
    w.symbol("cluster_name").string(shortened(cluster_name));
    w.symbol("node").string(shortened(server.node.node_name()));
  });
  // The specification advises announcing half of the real timeout.
  const auto announced = std::chrono::milliseconds{config_.heartbeat}.count() / 2;
  send(0,
       open_frame{
           .container_id = shortened(cluster_name),
           .max_frame_size = receive_size_max_,
           .channel_max = channel_max_,
           .idle_time_out = static_cast<std::uint32_t>(std::min<std::int64_t>(announced, INT32_MAX)),
           .offered_capabilities = {"ANONYMOUS-RELAY", "LINK_PAIR_V1_0", "DELAYED_DELIVERY", "SHARED-SUBS"},
           .properties = value::of(properties)});
}

}  // namespace posthorn::amqp10
