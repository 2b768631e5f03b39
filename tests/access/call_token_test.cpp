#include "access/call_token.hpp"

#include "access/service_rights.hpp"

#include <catch2/catch_test_macros.hpp>

namespace call_token_test {

using namespace posthorn;

result<call_token> token_with_prefix(const std::string& prefix) {
  return read_call_token(R"({"subject": "ann", "allow": [{"kind": "room", "handlers": ["say"], "prefix": ")" +
                         prefix + R"("}]})");
}

vhost_permissions permissions_of_web(const resource_permissions& given) {
  vhost_permissions out{"web", "/"};
  REQUIRE(out.set(given).has_value());
  return out;
}

TEST_CASE("the prefix of a token's rule cannot end within a name", "[access]") {
  for (const auto* prefix : {"ann", "ANN", "user:1", "jos\xc3\xa9"}) {
    const auto token = token_with_prefix(prefix);
    REQUIRE(token.has_error());
    CHECK(token.error().text.find("must end with a separator") != std::string::npos);
  }
  for (const auto* prefix : {"", "ann.", "ann/", "ann-"}) CHECK(token_with_prefix(prefix).has_value());
  const auto token = token_with_prefix("ann:").value();
  CHECK(token.allows_message("room/ann:1", "say"));
  CHECK_FALSE(token.allows_message("room/anna:1", "say"));
}

TEST_CASE("a kind accepts the tokens of the listed users, or else of those who may serve it", "[access]") {
  const auto caller = permissions_of_web({"", ".*", ".*"}),
             owner = permissions_of_web({"^room/", ".*", ".*"});
  CHECK_FALSE(may_issue_tokens(caller, "room", std::nullopt));
  CHECK_FALSE(may_issue_tokens(permissions_of_web({".*", ".*", ""}), "room", std::nullopt));
  CHECK(may_issue_tokens(owner, "room", std::nullopt));
  CHECK_FALSE(may_issue_tokens(owner, "hall", std::nullopt));

  token_issuer_list listed{std::in_place};
  CHECK_FALSE(may_issue_tokens(owner, "room", listed));
  listed->insert("web");
  CHECK(may_issue_tokens(caller, "room", listed));
}

}  // namespace call_token_test
