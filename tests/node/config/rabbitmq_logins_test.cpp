#include "node/config/rabbitmq_logins.hpp"

#include "node/config/settings.hpp"

#include <catch2/catch_test_macros.hpp>

using namespace posthorn;

namespace {

struct imported_logins {
  settings values;
  std::size_t reported = 0;
};

imported_logins logins_from(const std::string& text, const std::optional<std::string>& advanced = "") {
  const auto made = import_rabbitmq_config(text, advanced).value();
  return {load_settings({}, made.toml, "file").value().values, made.rest.size()};
}

imported_logins ldap_from(const std::string& more, const std::optional<std::string>& advanced = "") {
  return logins_from("auth_backends.1 = ldap\nauth_ldap.servers.1 = ::1\n" + more, advanced);
}

}  // namespace

TEST_CASE("the chain is imported in order, without steps that need another back end", "[rabbitmq_logins]") {
  const auto made = logins_from(R"(
    auth_backends.10 = rabbit_auth_backend_oauth2
    auth_backends.2.authn = cache
    auth_backends.2.authz = internal
    auth_backends.3.authn = internal
    auth_backends.3.authz = http
    auth_cache.cached_backend = ldap
    auth_cache.cache_ttl = 5000
    auth_ldap.servers.1 = ldap.invalid)");
  CHECK(made.values.auth_backends == string_list_setting{"ldap+internal", "oauth2"});
  CHECK(made.values.ldap_cache_ttl.count() == 5000);
  CHECK(made.values.ldap_starttls);
  CHECK(made.reported == 2);
  CHECK(load_settings({}, import_rabbitmq_config("auth_backends.1 = http").value().toml, "file").has_error());
  CHECK(load_settings({}, import_rabbitmq_config("", "[{rabbit, [{auth_backends, [a]}]}].").value().toml,
                      "file")
            .has_error());
}

TEST_CASE("the default OAuth provider and the dashboard's client are imported", "[rabbitmq_logins]") {
  const auto made = logins_from(R"(
    auth_backends.1 = oauth2
    auth_oauth2.scope_prefix = ''
    auth_oauth2.default_oauth_provider = a
    auth_oauth2.oauth_providers.a.issuer = https://a.invalid
    auth_oauth2.oauth_providers.a.signing_keys.k = /k.pem
    auth_oauth2.oauth_providers.b.issuer = https://b.invalid
    auth_oauth2.algorithms.1 = HS256
    auth_oauth2.algorithms.2 = RS256
    auth_oauth2.scope_aliases.ops = tag:monitoring read:*/*
    auth_oauth2.scope_aliases.1.scope = tag:administrator
    auth_oauth2.scope_aliases.1.alias = api://admin
    management.oauth_enabled = true
    management.oauth_client_id = web
    management.oauth_authorization_endpoint_params.audience = a&b)");
  CHECK(made.values.oauth2_issuer == "https://a.invalid");
  CHECK(made.values.oauth2_scope_prefix == "");
  CHECK(made.values.oauth2_signing_keys.at("k") == "/k.pem");
  CHECK(made.values.oauth2_algorithms == string_list_setting{"RS256"});
  CHECK(made.values.oauth2_scope_aliases ==
        string_map_setting{{"ops", "tag:monitoring read:*/*"}, {"api://admin", "tag:administrator"}});
  CHECK(made.values.http_oauth_authorization_params == "audience=a%26b");
  CHECK(made.reported == 2);
  CHECK_FALSE(logins_from("management.oauth_client_id = web").values.http_oauth_client_id);
}

TEST_CASE("RabbitMQ's default queries apply only if advanced.config is known", "[rabbitmq_logins]") {
  CHECK(ldap_from("").values.ldap_grant_tables == std::vector<ldap_grant>{{{}, {}, "*", ".*", ".*", ".*"}});
  CHECK(ldap_from("", std::nullopt).values.ldap_grant_tables.empty());
  for (const auto& text : {std::string{"[{a, b}]."}, std::string{"[{a, [}]."}, std::string(100'000, '[')})
    CHECK(import_rabbitmq_config("", text).has_error());
  CHECK(ldap_from("", "% note\n[{a, [{b, #{<<\"c\">> => 1.5}}, {d, fun e:f/1}]}].").reported == 2);
}

TEST_CASE("an LDAP query that cannot be converted is reported, and allows nothing", "[rabbitmq_logins]") {
  for (const std::string query :
       {R"({'not', {exists, "cn=a"}})", R"({'and', [{constant, true}, {exists, "cn=a"}]})",
        R"({in_group, "cn=${username}"})", R"({in_group, "cn={vhost},dc=org"})",
        R"({in_group_nested, "cn=a", "member", single_level})", R"({equals, "${vhost}", "*"})",
        R"({for, [{username, <<"a">>, {constant, false}}, {vhost, <<"b">>, {constant, true}}]})",
        "{constant, true", "{}"}) {
    CAPTURE(query);
    const auto made = ldap_from("auth_ldap.queries.vhost_access = " + query);
    CHECK(made.values.ldap_grant_tables.empty());
    CHECK(made.reported == 1);
  }
}

TEST_CASE("imported grants need what both LDAP queries need", "[rabbitmq_logins]") {
  const auto made = ldap_from(R"(
    auth_ldap.group_lookup_base = dc=org
    auth_ldap.queries.vhost_access = {for, [{vhost, <<"v">>, {in_group_nested, "cn=a"}}, {vhost, <<"v">>, {constant, true}}]}
    auth_ldap.queries.topic_access = {in_group, "cn=b"}
    auth_ldap.queries.resource_access = '''
      {for, [{permission, read, {match, "${name}", "^a\\."}},
             {permission, write, {for, [{resource, queue, {in_group, "cn=b"}}, {resource, exchange, {constant, true}}]}}]}
    ''')");
  CHECK(made.values.ldap_grant_tables ==
        std::vector<ldap_grant>{{{"cn=a", "cn=b"}, {}, "v", "", ".*", "", ""},
                                {{"cn=a"}, {}, "v", "", "", "^a\\.", ""}});
  CHECK_FALSE(made.values.ldap_nested_group_base);
  CHECK(made.reported == 4);
}
