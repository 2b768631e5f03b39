// CONNECT: the login and the virtual host.
#include "gateway/stomp/session.hpp"

#include "access/token_shape.hpp"
#include "base/version.hpp"

#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/host_name.hpp>

namespace posthorn::stomp {
namespace {

// STOMP advises clients to send the server's name as `host`. Any other name may be a mistyped virtual host.
bool names_a_server(const std::string& host) {
  boost::system::error_code error;
  (void)boost::asio::ip::make_address(host, error);
  return !error || host == "localhost" || host == boost::asio::ip::host_name(error);
}

}  // namespace

void session::on_connect() {
  if (phase_ != phase::connecting) return fail("Bad CONNECT", "the client is already connected");
  const auto& headers = frame_.headers;
  const auto spoken = negotiate_version(headers);
  if (!spoken)
    return fail("Version mismatch", "the supported versions are " + std::string{supported_versions});
  version_ = *spoken;
  const auto beats = negotiate_heart_beats(headers);
  if (!beats) return fail("Bad CONNECT", beats.error().text);

  gateway::open_request wanted{config_.default_vhost, "STOMP " + std::string{name_of(version_)}};
  if (const auto host = headers.find("host"); host && !is_activemq()) wanted.vhost = *host;
  if (!client_.server().node.access()->find_vhost(wanted.vhost) && names_a_server(wanted.vhost))
    wanted.vhost = config_.default_vhost;
  wanted.client_id = headers.find("client-id").value_or("");
  const auto user = headers.find("login").value_or("");
  if (std::max({wanted.client_id.size(), wanted.vhost.size(), user.size()}) > id_size_max)
    return fail("Bad CONNECT", "'login', 'host' and 'client-id' may have at most 255 bytes");
  const auto passcode = headers.find("passcode").value_or("");
  const bool has_token = client_.server().node.accepts_tokens() && looks_like_token(passcode);
  auto login = user.empty() && !has_token ? default_login()
                                          : gateway::login_request{gateway::login_by::password,
                                                                   std::string{user}, std::string{passcode}};
  log_in(std::move(login), std::move(wanted), [this, agreed = *beats] { send_connected(agreed); });
}

void session::connect_implicitly() {
  if (!config_.implicit_connect) return fail("Illegal command", "the first frame must be CONNECT or STOMP");
  repeats_ = true;
  log_in(default_login(), {config_.default_vhost, "STOMP 1.0"}, [] {});
}

gateway::login_request session::default_login() const {
  using gateway::login_by;
  if (config_.ssl_cert_login && !client_.certificate_user().empty()) return {login_by::certificate};
  if (const auto* basic = client_.http_credentials(); basic != nullptr && config_.ws_use_http_auth)
    return {login_by::password, basic->user, basic->password};
  if (!config_.default_user.empty() && client_.is_from_loopback())
    return {login_by::password, config_.default_user, std::string{config_.default_pass.reveal()}};
  return {login_by::anonymous};
}

void session::log_in(gateway::login_request login, gateway::open_request wanted, continuation next) {
  is_waiting_ = true;
  broker_.log_in(std::move(login),
                 [this, where = std::move(wanted), resume = std::move(next)](broker::login verdict) {
                   is_waiting_ = false;
                   open(verdict, where);
                   if (phase_ == phase::connected) resume();
                 });
}

void session::open(broker::login verdict, const gateway::open_request& wanted) {
  if (verdict != broker::login::accepted) {
    // The broker session has logged and counted the attempt.
    write_error(
        {"Bad CONNECT",
         verdict == broker::login::overloaded
             ? "the login cannot be checked now: try again later"
             : "Access refused: " + client_.login_refusal(
                                        "the login or the passcode is wrong, or not valid from this address"),
         receipt_});
    return client_.close("the login was refused");
  }
  if (const auto why = broker_.open(wanted)) return fail("Bad CONNECT", why->text);
  phase_ = phase::connected;
}

void session::send_connected(const heart_beats& beats) {
  const auto start = client_.out().size();
  frame_writer writer{client_.out(), "CONNECTED", version_};
  writer.add("version", name_of(version_)).add("session", name_).add("heart-beat", beats.text());
  writer.add("server", "Posthorn/" + std::string{product_version}).finish();
  end_frame(start);
  heart_ = heart_monitor{beats};
  if (heart_.tick().count() != 0) client_.set_timer(heart_.tick());
  complete();
}

}  // namespace posthorn::stomp
