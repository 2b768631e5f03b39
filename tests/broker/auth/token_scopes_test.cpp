#include "broker/auth/token_scopes.hpp"

#include "tests/broker/auth/token_signer.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::oauth_test {

namespace {

token_rights rights_of_scope(const std::string& scope) {
  auto claims = jose::parse_object(R"({"sub":"a.*{vhost}","empty":"","list":["x"]})").value();
  claims["scope"] = scope;
  return rights_of_claims(claims, {.resource_server_id = "mq"});
}

vhost_permissions_ptr scope_permissions(const std::string& scope, std::string_view vhost) {
  return identity::make({.name = "app", .backend = "oauth2", .grants = rights_of_scope(scope).grants})
      .value()
      ->permissions_in(vhost);
}

bool scope_reads(const std::string& resource, std::string_view vhost, std::string_view name) {
  return scope_permissions("mq.read:" + resource, vhost)->allows(permission::read, name);
}

std::string tags_of_claims(std::string_view claims, const oauth_settings& settings) {
  const auto rights = rights_of_claims(jose::parse_object(claims).value(), settings);
  std::string joined;
  for (const auto& tag : rights.tags) joined += tag;
  return joined;
}

}  // namespace

TEST_CASE("a scope matches whole names, and only its asterisks are wildcards", "[oauth]") {
  CHECK(scope_reads("%2f/a*b**c", "/", "a-b\nc"));
  CHECK_FALSE(scope_reads("v/q", "v2", "q"));
  CHECK_FALSE(scope_reads("v/q", "v", "aq"));
  CHECK_FALSE(scope_reads("v/a.b", "v", "axb"));
  CHECK(scope_reads("v/(?!a)|[+%20%2A%25%7B,3}", "v", "(?!a)|[+ *%{,3}"));
  CHECK(scope_reads("v/%C3%A4", "v", "ä"));
  CHECK_FALSE(scope_reads("v/%2A", "v", "q"));
  CHECK_FALSE(scope_permissions("mq.read:*/*", "v")->allows(permission::write, "q"));
  CHECK_FALSE(scope_permissions("read:*/* other.read:*/* mq.READ:*/*", "v")->may_open());
}

TEST_CASE("a scope's routing key applies to its own exchanges", "[oauth]") {
  const auto allowed = scope_permissions("mq.write:v/a/eu.* mq.write:v/b", "v");
  CHECK(allowed->allows_topic(permission::write, "a", "eu.x"));
  CHECK_FALSE(allowed->allows_topic(permission::write, "a", "us.x"));
  CHECK(allowed->allows_topic(permission::write, "b", "us.x"));
}

TEST_CASE("a variable in a scope stands for literal text", "[oauth]") {
  CHECK(scope_reads("*/{vhost}-{sub}", "v", "v-a.*{vhost}"));
  CHECK_FALSE(scope_reads("*/{sub}", "v", "a.x{vhost}"));
  CHECK_FALSE(scope_reads("*/{sub}", "v", "a.*v"));
  CHECK_FALSE(scope_reads("*/%7Busername%7D", "v", "app"));
  CHECK(scope_reads("*/\\{vhost}", "v", "\\v"));
}

TEST_CASE("an invalid scope permits nothing, and leaves the others valid", "[oauth]") {
  const std::vector<std::string> invalid{
      "",    "*",          "//q",       "v/",           "a/b/c/d",   "*/%",
      "*/{", "*/{empty}*", "*/{list}*", "*/{missing}*", "{vhost}/*", "*/" + std::string(1023, 'q')};
  for (const auto& resource : invalid) {
    const auto rights = rights_of_scope("mq.write:v/q mq.read:" + resource);
    CHECK(rights.grants == rights_of_scope("mq.write:v/q").grants);
    CHECK(rights.warnings.size() == 1);
  }
  CHECK(scope_reads("*/" + std::string(1022, 'q'), "v", std::string(1022, 'q')));
}

TEST_CASE("scopes are found in the claims of Keycloak, Entra ID and Auth0", "[oauth]") {
  constexpr std::string_view claims = R"({"scope":"openid mq.tag:a",
      "authorization":{"permissions":[{"scopes":["mq.tag:b"]},{"rsname":"x"}]},
      "resource_access":{"my.app":{"roles":["mq.tag:c"]},"other":{"roles":["mq.tag:x"]}},
      "roles":["mq.tag:d","mq.tag:a",7], "https://example.com/roles":"mq.tag:e", "map":{"mq":["tag:f"],"other":["tag:x"]}})";
  oauth_settings settings{.resource_server_id = "mq"};
  CHECK(tags_of_claims(claims, settings) == "ab");
  settings.additional_scopes_key = {"resource_access.my.app.roles", "roles", "https://example.com/roles",
                                    "map"};
  CHECK(tags_of_claims(claims, settings) == "abcdef");
}

TEST_CASE("aliases and the scope prefix follow the settings", "[oauth]") {
  oauth_settings settings{.resource_server_id = "mq", .scope_prefix = ""};
  settings.scope_aliases["admins"] = "tag:a  tag:b";
  CHECK(tags_of_claims(R"({"scope":"admins tag:c mq.tag:x"})", settings) == "abc");
  CHECK(tags_of_claims(R"({"scope":["former admins"]})", settings).empty());
  CHECK(check_scope_aliases(settings).has_value());
  settings.scope_prefix.reset();
  CHECK(is_refused_with(check_scope_aliases(settings), "prefix 'mq.'"));
}

}  // namespace posthorn::oauth_test
