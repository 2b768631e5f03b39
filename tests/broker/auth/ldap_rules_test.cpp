#include "broker/auth/ldap_rules.hpp"

#include <catch2/catch_test_macros.hpp>

using namespace posthorn;

TEST_CASE("a user name stays one value in an LDAP filter and a DN", "[ldap]") {
  CHECK(fill_ldap_pattern("(|(uid={username})(mail={username}))", "a*)") ==
        R"((|(uid=a\2a\29)(mail=a\2a\29)))");
  CHECK(ldap_bind_name("uid={username},dc=org", "a,ou=b\\") == R"(uid=a\2cou\3db\5c,dc=org)");
  CHECK(ldap_bind_name("CORP\\{username}", "o'{username}") == "CORP\\o'{username}");
  CHECK_FALSE(ldap_bind_name("{username}", "cn=root,dc=org"));
  CHECK(is_ldap_user_name("night shift"));
  for (const auto* name : {"", " a", "a ", "a  b", "a\n", "\xff"}) CHECK_FALSE(is_ldap_user_name(name));
}

TEST_CASE("an LDAP server is a URL with only a host and a port", "[ldap]") {
  CHECK(parse_ldap_server("ldaps://[::1]/").value().url == "ldaps://[::1]:636");
  CHECK(parse_ldap_server("ldap://a").value().port == 389);
  for (const auto* url :
       {"a", "ldap://", "ldapi://a", "ldap://a:70000", "ldap://u:p@a", "ldap://a/dc=org", "ldap://a b"})
    CHECK_FALSE(parse_ldap_server(url));
}

TEST_CASE("LDAP settings that cannot work are rejected", "[ldap]") {
  ldap_settings given{.servers = {"ldap://a"},
                      .user_dn_pattern = "uid={username},dc=org",
                      .grants = {{.groups = {"cn=a,dc=org"}, .vhost = "/"}}};
  REQUIRE(check_ldap_settings(given).has_value());
  SECTION("one DN for all users") { given.user_dn_pattern = "uid=a,dc=org"; }
  SECTION("RabbitMQ's variable") { given.user_dn_pattern = "uid=${username},dc=org"; }
  SECTION("groups without the user's DN") { given.user_dn_pattern = "{username}@example.org"; }
  SECTION("an open filter") { given.user_filter = "(uid={username}"; }
  SECTION("a service account without a password") { given.bind_dn = "cn=a"; }
  SECTION("a group that is not a DN") { given.grants[0].groups = {"admins"}; }
  SECTION("a late variable") { given.grants[0].groups = {"cn=a,ou={vhost},dc=org"}; }
  SECTION("tags per virtual host") { given.grants[0] = {{"cn={vhost},dc=org"}, {"administrator"}}; }
  SECTION("an invalid pattern") { given.grants[0].read = "("; }
  CHECK(check_ldap_settings(given).has_error());
}

TEST_CASE("a group's name selects its virtual host", "[ldap]") {
  const auto family = vhost_group::parse("cn=mq-{vhost}-users, ou=groups,dc=org").value();
  CHECK(family.parent == "ou=groups,dc=org");
  CHECK(family.vhost_of("CN=MQ-a\\2Cb-users,ou=groups,dc=org") == "a,b");
  for (const auto* dn : {"cn=mq-users", "cn=mq-a-admins", "ou=mq-a-users", "cn=mq-a-users+sn=b", "", "="})
    CHECK_FALSE(family.vhost_of(dn));
}

TEST_CASE("an LDAP grant needs all of its groups, in the same virtual host", "[ldap]") {
  const std::vector<ldap_grant> grants{
      {.groups = {"cn=a", "cn=b"}, .tags = {"administrator"}},
      {.groups = {"cn={vhost}-a", "cn={vhost}-b"}, .vhost = "*", .read = "r"},
      {.tags = {"management"}}};
  const auto rights = ldap_rights(
      "app", grants, {{"cn=a", {}}, {"cn={vhost}-a", {"x", "y", "a.b"}}, {"cn={vhost}-b", {"a.b"}}});
  CHECK(rights.tags == std::vector<std::string>{"management"});
  CHECK(rights.grants == std::vector<grant>{{"^a\\.b$", permission::read, "r"}});
}
