#include "broker/auth/signing_key.hpp"

#include "tests/broker/auth/token_signer.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::oauth_test {

TEST_CASE("a signing key verifies only the algorithms that it is meant for", "[oauth]") {
  const token_signer rsa{"rsa", cjose_jwk_create_RSA_random(2048, nullptr, 0, nullptr)}, ec{"ec"};
  CHECK(rsa.public_key().verifies(rsa.token("PS256"), "PS256"));
  CHECK_FALSE(rsa.public_key().verifies(rsa.token("PS256"), "RS256"));
  CHECK_FALSE(rsa.public_key().verifies(ec.token(), "ES256"));
  CHECK_FALSE(ec.public_key().verifies(rsa.token("RS256"), "RS256"));
  auto jwk = rsa.jwk();
  jwk["alg"] = "RS256";
  const auto restricted = signing_key::from_jwk(jwk).value();
  CHECK(restricted.verifies(rsa.token("RS256"), "RS256"));
  CHECK_FALSE(restricted.verifies(rsa.token("PS256"), "PS256"));
}

TEST_CASE("a JWKS yields only strong public keys for signatures", "[oauth]") {
  const token_signer signer{"good"};
  boost::json::array keys;
  keys.emplace_back(7);
  keys.emplace_back(token_signer{"weak", cjose_jwk_create_RSA_random(1024, nullptr, 0, nullptr)}.jwk());
  keys.push_back(json_value(R"({"kty":"oct","k":"c2VjcmV0"})").value());
  for (const auto* member : {"use", "key_ops", "kty", "crv", "x"}) {
    auto jwk = signer.named(member).jwk();
    jwk[member] = "enc";
    keys.emplace_back(jwk);
  }
  keys.emplace_back(signer.jwk());
  const auto parsed = parse_jwks("{\"keys\":" + json_text(keys) + "}").value();
  REQUIRE(parsed.size() == 1);
  CHECK(parsed[0].id() == "good");
  keys.resize(jwks_keys_max + 1);
  CHECK(is_refused_with(parse_jwks("{\"keys\":" + json_text(keys) + "}"), "more than 100"));
  for (const auto* wrong : {"", "[]", "{}", R"({"keys":{}})"}) CHECK_FALSE(parse_jwks(wrong).has_value());
}

TEST_CASE("a key file contains one public key", "[oauth]") {
  auto jwk = token_signer{"inner"}.jwk();
  CHECK(signing_key::from_file("outer", "\xEF\xBB\xBF" + json_text(jwk) + "\r\n").value().id() == "outer");
  jwk["d"] = "AA";
  CHECK(is_refused_with(signing_key::from_file("a", json_text(jwk)), "private key"));
  CHECK(is_refused_with(signing_key::from_file("a", R"({"keys":[]})"), "key set"));
  CHECK(is_refused_with(signing_key::from_file("a", ""), "in PEM"));
}

}  // namespace posthorn::oauth_test
