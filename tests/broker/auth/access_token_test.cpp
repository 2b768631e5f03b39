#include "broker/auth/access_token.hpp"

#include "tests/broker/auth/token_signer.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::oauth_test {

namespace {

constexpr std::chrono::sys_seconds token_now{std::chrono::seconds{1000}};

// Checks valid claims after these changes, in which null removes a claim.
result<identity_ptr> with_claims(std::string_view changes, const oauth_settings& settings = {
                                                               .resource_server_id = "mq", .issuer = "idp"}) {
  auto claims = jose::parse_object(R"({"iss":"idp","aud":"mq","sub":"app","exp":2000})").value();
  const auto changed = jose::parse_object(changes).value();
  for (const auto& member : changed) {
    claims[member.key()] = member.value();
    if (member.value().is_null()) claims.erase(member.key());
  }
  return check_claims(json_text(claims), settings, token_now).who;
}

}  // namespace

TEST_CASE("a token is valid from a minute before its start until its expiry", "[oauth]") {
  CHECK(with_claims(R"({"exp":1001.5})").value()->spec().expires_at == token_now + std::chrono::seconds{1});
  CHECK(with_claims(R"({"nbf":1060,"iat":1060})").has_value());
  CHECK_FALSE(with_claims(R"({"exp":1e300})").value()->is_expired(token_now));
  CHECK(is_refused_with(with_claims(R"({"exp":1000})"), "expired"));
  CHECK(is_refused_with(with_claims(R"({"exp":-1e300})"), "expired"));
  CHECK(is_refused_with(with_claims(R"({"exp":null})"), "'exp'"));
  CHECK(is_refused_with(with_claims(R"({"exp":"2000"})"), "'exp'"));
  CHECK(is_refused_with(with_claims(R"({"nbf":1061})"), "not valid yet"));
  CHECK(is_refused_with(with_claims(R"({"iat":1061})"), "not valid yet"));
  CHECK(is_refused_with(with_claims(R"({"nbf":"0"})"), "'nbf'"));
}

TEST_CASE("a token's issuer and audience must match exactly", "[oauth]") {
  CHECK(with_claims(R"({"aud":["account",7,"mq"]})").has_value());
  for (const auto* wrong :
       {R"({"aud":"mq2"})", R"({"aud":"a mq"})", R"({"aud":[["mq"]]})", R"({"aud":null})"}) {
    CHECK(is_refused_with(with_claims(wrong), "audience"));
    CHECK(with_claims(wrong, {.resource_server_id = "mq", .issuer = "idp", .verify_aud = false}).has_value());
  }
  for (const auto* wrong :
       {R"({"iss":"idp/"})", R"({"iss":"idp\u0000"})", R"({"iss":["idp"]})", R"({"iss":null})"})
    CHECK(is_refused_with(with_claims(wrong), "issuer"));
}

TEST_CASE("a token's user is named by a preferred claim, then sub, then client_id", "[oauth]") {
  const oauth_settings settings{
      .resource_server_id = "mq", .issuer = "idp", .preferred_username_claims = {"upn", "email"}};
  CHECK(with_claims(R"({"upn":7,"email":"e"})", settings).value()->name() == "e");
  CHECK(with_claims(R"({"client_id":"c"})", settings).value()->name() == "app");
  CHECK(with_claims(R"({"sub":"","client_id":"c"})").value()->name() == "c");
  CHECK(is_refused_with(with_claims(R"({"sub":null})"), "preferred_username_claims"));
  CHECK_FALSE(with_claims(R"({"sub":"a\nb"})").has_value());
}

TEST_CASE("a token selects its key by id, and the settings restrict the choice", "[oauth]") {
  const token_signer first{"first"}, second{"second"};
  const std::vector keys{first.public_key(), second.public_key()};
  oauth_settings settings{.resource_server_id = "mq", .issuer = "idp"};
  const auto checked = [&](const token_signer& signer) {
    return check_token(signer.token(), keys, settings, token_now);
  };
  CHECK(checked(second).who.has_value());
  CHECK(checked(second.named("")).who.has_value());
  CHECK(is_refused_with(checked(second.named("first")).who, "does not match"));
  CHECK_FALSE(checked(second.named("first")).is_key_unknown);
  CHECK(checked(second.named("third")).is_key_unknown);
  settings.default_key = "first";
  CHECK(checked(first.named("")).who.has_value());
  CHECK_FALSE(checked(second.named("")).who.has_value());
  settings.algorithms = {"RS256"};
  CHECK(is_refused_with(checked(first).who, "auth.oauth2.algorithms"));
}

TEST_CASE("a token that is changed or cut anywhere is refused", "[oauth]") {
  const token_signer signer{"first"};
  const std::vector keys{signer.public_key()};
  const auto is_accepted = [&](const std::string& text) {
    return check_token(text, keys, {.resource_server_id = "mq", .issuer = "idp"}, token_now).who.has_value();
  };
  const auto token = signer.token();
  REQUIRE(is_accepted(token));
  for (std::size_t index = 0; index < token.size(); ++index) {
    auto changed = token;
    changed[index] = token[index] == 'A' ? 'Q' : 'A';
    CHECK_FALSE(is_accepted(changed));
    CHECK_FALSE(is_accepted(token.substr(0, index)));
  }
  for (const auto* more : {"A", "AA", "=", ".", ".AA"}) CHECK_FALSE(is_accepted(token + more));
}

}  // namespace posthorn::oauth_test
