#include "broker/auth/oauth_backend.hpp"

#include "tests/broker/auth/token_signer.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <catch2/catch_test_macros.hpp>

#include <future>

namespace posthorn::oauth_test {

namespace {

// A back end whose provider listens, but never responds.
struct stalled_oauth {
  explicit stalled_oauth(std::chrono::milliseconds timeout) {
    const auto issuer = "http://127.0.0.1:" + std::to_string(listener.local_endpoint().port());
    backend = make_oauth_backend({.resource_server_id = "mq", .issuer = issuer, .timeout = timeout},
                                 [](log_severity, const std::string&) {})
                  .value();
  }

  std::future<auth_result> log_in(const std::string& token) const {
    const auto reply = std::make_shared<std::promise<auth_result>>();
    auto outcome = reply->get_future();
    backend->authenticate("", secret{token}, {},
                          [reply](auth_result given) { reply->set_value(std::move(given)); });
    return outcome;
  }

  boost::asio::io_context io;
  boost::asio::ip::tcp::acceptor listener{io, {boost::asio::ip::address_v4::loopback(), 0}};
  std::unique_ptr<auth_backend> backend;
};

}  // namespace

TEST_CASE("a limited number of logins wait for the provider, and delay no other login", "[oauth]") {
  const stalled_oauth stalled{std::chrono::hours{1}};
  const auto token = token_signer{"new"}.token();
  const auto first = stalled.log_in(token);
  for (std::size_t count = 1; count < tokens_awaiting_key_max; ++count) stalled.log_in(token);
  CHECK(stalled.log_in(token).get().reason == "too many logins wait for the provider's keys");
  CHECK(stalled.log_in("a.b.c").get().verdict == auth_verdict::refused);
  CHECK(first.wait_for(std::chrono::seconds{0}) == std::future_status::timeout);
  stalled.backend->stop();
  CHECK(stalled.log_in(token).get().verdict == auth_verdict::unavailable);
}

TEST_CASE("a login fails when the provider exceeds its timeout", "[oauth]") {
  const stalled_oauth stalled{std::chrono::milliseconds{20}};
  const auto outcome = stalled.log_in(token_signer{"new"}.token()).get();
  CHECK(outcome.verdict == auth_verdict::unavailable);
  CHECK(outcome.reason.ends_with("does not respond in time"));
}

TEST_CASE("an invalid OAuth 2 setting is named in the error", "[oauth]") {
  const auto rejects = [](auto member, const auto& value, std::string_view text) {
    oauth_settings settings{.resource_server_id = "mq", .issuer = "https://idp.example"};
    settings.*member = value;
    return is_refused_with(check_oauth_settings(settings), text);
  };
  CHECK(rejects(&oauth_settings::resource_server_id, "", "resource_server_id"));
  CHECK(rejects(&oauth_settings::issuer, "", "needs auth.oauth2.issuer"));
  CHECK(rejects(&oauth_settings::jwks_uri, "http://idp.example", "jwks_uri uses http"));
  CHECK(rejects(&oauth_settings::ca_file, "/dev/null", "ca_file"));
  CHECK(rejects(&oauth_settings::algorithms, std::vector<std::string>{"none"}, "'none' is not supported"));
  CHECK(rejects(&oauth_settings::timeout, std::chrono::seconds{0}, "timeout"));
  CHECK(rejects(&oauth_settings::jwks_refresh_interval, std::chrono::seconds{0}, "jwks_refresh_interval"));
  using files = std::map<std::string, std::string>;
  CHECK(rejects(&oauth_settings::signing_keys, files{{"a", "/"}}, "cannot read"));
  CHECK(rejects(&oauth_settings::signing_keys, files{{"a", "/dev/zero"}}, "too large"));
}

}  // namespace posthorn::oauth_test
