#include "broker/auth/oauth_provider.hpp"

#include "tests/broker/auth/token_signer.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::oauth_test {

TEST_CASE("a provider's URL uses https unless it is on loopback", "[oauth]") {
  for (const auto* url :
       {"https://idp.example/keys?appid=1", "http://localhost:8080", "http://127.0.0.1/", "http://[::1]:1/a"})
    CHECK(check_provider_url(url).has_value());
  for (const auto* url : {"", "idp.example", "file:///keys", "https://", "https://idp.example:0",
                          "https://a:b@idp.example", "https://idp.example/\r\nX:y", "http://idp.example",
                          "http://127.0.0.1.example", "http://localhost@idp.example"})
    CHECK_FALSE(check_provider_url(url).has_value());
}

TEST_CASE("a discovery document must name its issuer, and keep to https", "[oauth]") {
  const auto discovered = [](const std::string& keys, std::string_view issuer = "https://idp.example") {
    return parse_discovery(
        R"({"issuer":"https://idp.example","authorization_endpoint":"urn:none","jwks_uri":")" + keys + "\"}",
        issuer);
  };
  CHECK(discovered("https://keys.example/").value().jwks_uri == "https://keys.example/");
  CHECK(is_refused_with(discovered("https://keys.example/", "https://idp.example/"), "identical"));
  CHECK(is_refused_with(discovered("http://127.0.0.1/"), "does not use https"));
  CHECK(is_refused_with(discovered("javascript:0"), "not an https URL"));
}

}  // namespace posthorn::oauth_test
