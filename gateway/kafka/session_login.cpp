// The requests before the login: ApiVersions, SaslHandshake and SaslAuthenticate.
#include "gateway/kafka/session.hpp"

#include "base/readable_text.hpp"
#include "gateway/kafka/hub.hpp"

#include <algorithm>

namespace posthorn::kafka {

namespace {

// Clients convert the lifetime to nanoseconds, which must not overflow.
constexpr std::int64_t session_lifetime_ms_max = std::int64_t{7} * 24 * 3'600'000;

std::string reported_text(std::string_view given) { return utf8_text(given.substr(0, 255)); }

// The peer is "127.0.0.1:53644" or "[::1]:53644".
std::string host_of_peer(const std::string& peer) {
  const auto host = peer.substr(0, peer.rfind(':'));
  return host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
}

}  // namespace

void session::on_api_versions(call& c, wire& in) {
  api_versions_request request;
  transfer(in, request);
  if (in.error() != nullptr) return;
  if (phase_ == phase::fresh) {
    if (!software_) client_.set_timer(hub_.server.settings.handshake_timeout);
    software_ = {reported_text(request.client_software_name), reported_text(request.client_software_version)};
  }
  api_versions_response response;
  if (c.header().is_unsupported) response.error = error_code::unsupported_version;
  for (const auto& api : all_apis)
    response.apis.push_back({static_cast<std::int16_t>(api.key), api.version_min, api.version_max});
  c.respond(std::move(response));
}

// Clients keep connections on which they have sent only ApiVersions. One that uses SASL would have begun by now.
void session::on_timer() {
  if (phase_ == phase::fresh && missing_ == 0) return log_in_without_sasl();
  client_.close("the login was not finished in time");
}

void session::on_handshake(call& c, wire& in) {
  sasl_handshake_request request;
  transfer(in, request);
  if (in.error() != nullptr) return;
  const auto answer = [&c](error_code error) {
    c.respond(sasl_handshake_response{error, sasl_mechanisms(c.node())});
  };
  if (phase_ != phase::fresh && !(phase_ == phase::open && broker_.has_token())) {
    answer(error_code::illegal_sasl_state);
    if (phase_ != phase::open) client_.close_for_error("it sent SaslHandshake twice");
    return;
  }
  sasl_ = begin_sasl(c.node(), request.mechanism);
  if (!sasl_) {
    answer(error_code::unsupported_sasl_mechanism);
    return client_.close_for_error("the SASL mechanism " +
                                   in_quotes(one_line(request.mechanism.substr(0, 20))) + " is not offered");
  }
  phase_ = phase::exchanging;
  has_raw_tokens_ = c.version() == 0;
  answer(error_code::none);
}

void session::on_authenticate(call& c, wire& in) {
  sasl_authenticate_request request;
  transfer(in, request);
  if (in.error() != nullptr) return;
  if (phase_ == phase::exchanging) return on_token(request.token);
  const std::string why = phase_ == phase::open ? "the client has already logged in"
                                                : "SaslHandshake must precede SaslAuthenticate";
  c.respond(sasl_authenticate_response{error_code::illegal_sasl_state, why});
  if (phase_ != phase::open) client_.close_for_error(why);
}

void session::on_token(std::string_view token) {
  auto step = sasl_->next(token);
  if (step.login && broker_.is_open()) return renew_token(std::move(step.login->password));
  if (step.login) return log_in(std::move(step));
  send_token(std::move(step.reply));
}

void session::send_token(std::string token) {
  if (has_raw_tokens_) {
    auto out = wire::writer(client_.out());
    return transfer_bytes(out, token);
  }
  const auto open_request = calls_.front().running;
  sasl_authenticate_response response{.token = std::move(token)};
  if (const auto left = broker_.time_left())
    response.session_lifetime_ms = std::clamp<std::int64_t>(left->count(), 1, session_lifetime_ms_max);
  open_request->respond(std::move(response));
}

void session::log_in_without_sasl() {
  using gateway::login_by, gateway::login_request;
  if (!client_.certificate_user().empty()) return log_in({.login = login_request{login_by::certificate}});
  const auto& user = hub_.config.anonymous_user;
  if (user.empty()) return client_.close_for_error("it did not log in, and kafka.anonymous_user is none");
  log_in({.login = login_request{login_by::verified, user, {}, "ANONYMOUS"}});
}

void session::log_in(sasl_step last) {
  phase_ = phase::checking;
  const auto on_verdict = [this, token = last.reply,
                           vhost = last.vhost.value_or(hub_.config.vhost)](broker::login verdict) {
    // Clients give up after error 58, but retry after a closed connection. So only a lasting refusal gets a response.
    if (verdict == broker::login::overloaded) return client_.close("the login cannot be checked now");
    if (verdict != broker::login::accepted) {
      refuse_login("the user name or the password is wrong, or not valid from this address");
      return client_.close("the login was refused");  // The broker session has logged it.
    }
    if (const auto no = open(vhost)) return refuse_to_open(*no);
    if (std::exchange(sasl_, nullptr)) send_token(token);
  };
  broker_.log_in(std::move(*last.login), on_verdict);
}

void session::renew_token(std::string token) {
  phase_ = phase::checking;
  sasl_.reset();
  broker_.renew_token(std::move(token), [this](const std::optional<gateway::open_refusal>& no) {
    if (no) return refuse_to_open(*no);
    enter_open();
    send_token({});
  });
}

std::optional<gateway::open_refusal> session::open(const std::string& vhost) {
  gateway::open_request wanted{vhost, "Kafka", reported_text(std::exchange(client_id_, {}))};
  field_table properties;
  const auto add = [&properties](const char* name, const std::string& value) {
    if (!value.empty()) properties.add(name, field_value::of_string(value));
  };
  add("connection_name", wanted.client_id);
  if (software_) {
    add("product", software_->client_software_name);
    add("version", software_->client_software_version);
  }
  encode_table(properties, wanted.properties);
  wanted.properties.erase(0, sizeof(std::uint32_t));
  wanted.needs_this_node = !hub_.config.single_address;
  if (auto no = broker_.open(std::move(wanted))) return no;
  client_.cancel_timer();
  enter_open();
  return std::nullopt;
}

void session::enter_open() {
  origin_ = {broker_.user(), host_of_peer(client_.peer()), broker_.vhost()};
  origin_.connection = random_62_bits();
  if (const auto& who = broker_.external(); !uses_registry(who.get())) {
    origin_.external = who;
    origin_.granted = who->permissions_in(origin_.vhost->name());
  }
  phase_ = phase::open;
}

void session::refuse_to_open(const gateway::open_refusal& no) {
  using kind = gateway::open_refusal::kind;
  if (no.why == kind::no_vhost || no.why == kind::access_refused) refuse_login(no.text);
  client_.close_for_error(one_line(no.text));
}

void session::refuse_login(const std::string& why) {
  if (calls_.empty()) return;
  const auto open_request = calls_.front().running;
  open_request->respond(
      sasl_authenticate_response{error_code::sasl_authentication_failed, "Authentication failed: " + why});
}

}  // namespace posthorn::kafka
