#include "management/api/access/oauth_sign_in.hpp"

#include "access/session_token.hpp"
#include "management/api/core/cookies.hpp"
#include "net/http/authorization.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace oauth_sign_in_test {

using namespace posthorn;
using namespace posthorn::http;

TEST_CASE("the code challenge is that of RFC 7636, appendix B", "[http][oauth]") {
  CHECK(code_challenge_of("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk") ==
        "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
}

TEST_CASE("a sign-in returns only to a page of the dashboard", "[http][oauth]") {
  for (const std::string page : {"/", "/queues/%2F/a.b?sort=-ready&name=//x"})
    CHECK(safe_return_path(page) == page);
  for (const auto* other :
       {"", "queues", "//example.org", "/\\example.org", "/\t/example.org", "https://example.org",
        "/a\r\nSet-Cookie: a=b", "/api/oauth/login", "/a/../api/users", "/a/%2e%2E/api/users", "/%"})
    CHECK(safe_return_path(other) == "/");
  CHECK(safe_return_path('/' + std::string(1024, 'a')) == "/");
}

TEST_CASE("the token endpoint's response gives a JWT, or an error without the token", "[http][oauth]") {
  CHECK(access_token_in(200, R"({"access_token":"a.b.c"})").value() == "a.b.c");
  CHECK_FALSE(access_token_in(500, R"({"access_token":"a.b.c"})").has_value());
  for (const auto* body : {"", "<html>", "[]", "{}", R"({"access_token":1})"})
    CHECK_FALSE(access_token_in(200, body).has_value());
  CHECK(
      access_token_in(400, R"({"error":"invalid_grant"})").error().text.ends_with("refused: invalid_grant"));
  CHECK(access_token_in(200, R"({"access_token":"opaque"})").error().text.find("opaque") ==
        std::string::npos);
}

TEST_CASE("a bearer token is one word after its scheme", "[http][oauth]") {
  CHECK(parse_bearer_authorization("bEARER  a-_.b.c").value_or("") == "a-_.b.c");
  for (const auto* header : {"", "Bearer", "Bearer ", "Bearera", "Bearer a b", "Bearer \"a\"", "Basic YTpi"})
    CHECK_FALSE(parse_bearer_authorization(header).has_value());
}

TEST_CASE("a long value is split over cookies, and a leftover part is ignored", "[http][session]") {
  for (const auto size :
       {std::size_t{1}, cookie_spec::part_size_max, cookie_spec::part_size_max + 1, cookie_spec::size_max}) {
    request asked;
    response told;
    set_cookie(told, asked, {}, std::string(size, 'a'));
    for (const auto& header : told.headers) {
      CHECK(header.second.size() <= 4096);
      asked.cookie += header.second.substr(0, header.second.find(';') + 2);
    }
    asked.cookie += "posthorn_80_1=old.; posthorn_80_2=old";
    CHECK(read_cookie(asked, {}) == std::string(size, 'a'));
  }
}

TEST_CASE("the session of an external user keeps its identity, and no renewal outlasts its token",
          "[http][session]") {
  const session_token session{external_account("anna", "oauth2"), 1000, 4999, 0, false, 5000,
                              std::string{"a\0\xff", 3}};
  const auto key = new_pass_key();
  CHECK(unsealed(sealed(session, key), key) == session);
  CHECK_FALSE(session.is_over(4999));
  CHECK(session.is_over(5000));
}

TEST_CASE("no local user can have the account name of an external one", "[http][session]") {
  access_registry registry;
  access_registry::touched unused;
  const std::vector<std::string> tags{"management"};
  CHECK(registry.on(put_user{"anna", std::nullopt, tags}, unused).has_value());
  CHECK_FALSE(
      registry.on(put_user{external_account("anna", "ldap"), std::nullopt, tags}, unused).has_value());
}

}  // namespace oauth_sign_in_test
