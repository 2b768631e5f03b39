#include "broker/auth/auth_chain.hpp"

#include <catch2/catch_test_macros.hpp>

#include <utility>

using namespace posthorn;

namespace {

constexpr const char* chain_token = "eyJhbGciOiJub25lIn0.e30.";

// The request that waits for the test's reply.
struct backend_request {
  std::string text;
  auth_reply reply;
};

class scripted_backend final : public auth_backend {
public:
  scripted_backend(auth_source source, backend_request& last) : name_{to_string(source)}, last_{last} {}

  void authenticate(std::string name, secret, login_origin, auth_reply then) override {
    last_ = {name_ + " authenticates " + name, std::move(then)};
  }
  void authorize(std::string name, login_origin, auth_reply then) override {
    last_ = {name_ + " authorizes " + name, std::move(then)};
  }
  [[nodiscard]] std::optional<std::string> outage() const override {
    return name_ == "ldap" ? std::optional<std::string>{"no route"} : std::nullopt;
  }
  void stop() override {}

private:
  std::string name_;
  backend_request& last_;
};

// One login of the user anna.
struct chain_login {
  chain_login(const std::vector<auth_step>& steps, const char* password,
              auth_proof proof = auth_proof::password) {
    auth_chain::backend_map backends;
    for (const auto& one : steps) {
      for (const auto source : {one.authn, one.authz.value_or(one.authn)})
        backends[source] = std::make_unique<scripted_backend>(source, last);
    }
    chain = std::make_unique<auth_chain>(steps, std::move(backends));
    chain->log_in({proof, "anna", secret{password}},
                  [this](auth_outcome given) { ended = std::move(given); });
  }

  void expect(const std::string& request, auth_result response) {
    REQUIRE_FALSE(ended);
    REQUIRE(last.text == request);
    std::exchange(last, {}).reply(std::move(response));
  }

  backend_request last;
  std::unique_ptr<auth_chain> chain;
  std::optional<auth_outcome> ended;
};

auth_result accepted_as(identity_spec spec) {
  return {auth_verdict::accepted, identity::make(std::move(spec)).value()};
}

std::vector<auth_step> all_backends() {
  return {{auth_source::ldap}, {auth_source::oauth2}, {auth_source::internal}};
}

}  // namespace

TEST_CASE("a back end that is down passes the login on, and is reported", "[auth]") {
  chain_login login{all_backends(), "secret"};
  login.expect("ldap authenticates anna", {auth_verdict::unavailable, nullptr, "timeout"});
  SECTION("a local user is accepted") {
    login.expect("internal authenticates anna", {auth_verdict::accepted});
    CHECK(login.ended.value().verdict == auth_verdict::accepted);
    CHECK_FALSE(login.ended.value().external);
  }
  SECTION("another user may retry") {
    login.expect("internal authenticates anna", {});
    CHECK(login.ended.value().verdict == auth_verdict::unavailable);
    CHECK(login.ended.value().is_provider_down);
    CHECK(login.ended.value().reason == "ldap: timeout");
  }
  std::vector<problem> found;
  login.chain->find_problems(found);
  REQUIRE(found.size() == 1);
  CHECK(found[0].path == "ldap");
  metrics_text lines;
  login.chain->add_metrics(lines);
  CHECK(lines.text().find(R"(_total{backend="ldap",result="unavailable"} 1)") != std::string::npos);
  CHECK(lines.text().find(R"(_up{backend="ldap"} 0)") != std::string::npos);
}

TEST_CASE("a token goes only to oauth2, and never to LDAP", "[auth]") {
  chain_login login{all_backends(), chain_token};
  login.expect("oauth2 authenticates anna", {});
  CHECK(login.ended.value().verdict == auth_verdict::refused);
  const chain_login without{{{auth_source::ldap}, {auth_source::internal}}, chain_token};
  CHECK(without.last.text == "internal authenticates anna");
}

TEST_CASE("a pair takes the name and expiry from one back end, and the rights from the other", "[auth]") {
  const std::chrono::sys_seconds end{std::chrono::seconds{100}};
  chain_login login{{{auth_source::oauth2, auth_source::ldap}}, chain_token};
  login.expect("oauth2 authenticates anna", accepted_as({"app", "oauth2", {"administrator"}, {}, end}));
  SECTION("both accept") {
    login.expect("ldap authorizes app", accepted_as({"App", "ldap", {"monitoring"}}));
    CHECK(login.ended.value().external->spec() == identity_spec{"app", "oauth2", {"monitoring"}, {}, end});
  }
  SECTION("the second refuses") {
    login.expect("ldap authorizes app", {});
    CHECK(login.ended.value().verdict == auth_verdict::refused);
  }
}

TEST_CASE("a certificate may name an LDAP user, but SCRAM only a local one", "[auth]") {
  CHECK(chain_login{all_backends(), "", auth_proof::certificate}.last.text == "ldap authorizes anna");
  CHECK(chain_login{all_backends(), "", auth_proof::local}.last.text == "internal authorizes anna");
}

TEST_CASE("an external back end cannot accept without an identity", "[auth]") {
  chain_login login{{auth_step{auth_source::ldap}}, "secret"};
  login.expect("ldap authenticates anna", {auth_verdict::accepted});
  CHECK(login.ended.value().verdict == auth_verdict::refused);
}

TEST_CASE("a stopped chain does not reply", "[auth]") {
  chain_login login{all_backends(), "secret"};
  login.chain->stop();
  login.expect("ldap authenticates anna", accepted_as({"anna", "ldap"}));
  CHECK_FALSE(login.ended);
}

TEST_CASE("a chain that cannot work is rejected", "[auth]") {
  CHECK_FALSE(auth_chain::start({.backends = {}}, nullptr, {}).has_value());
  CHECK_FALSE(auth_chain::start({.backends = {{auth_source::internal, auth_source::oauth2}}}, nullptr, {})
                  .has_value());
}
