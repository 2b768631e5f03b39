#include "node/config/login_setting.hpp"

#include <catch2/catch_test_macros.hpp>

using namespace posthorn;

TEST_CASE("login settings are printed as they were read, without their secrets", "[login_setting]") {
  setting_sources sources;
  sources.environment = {{"POSTHORN_AUTH_OAUTH2_SIGNING_KEYS", "a=/a.pem, b=/b.pem"},
                         {"POSTHORN_AUTH_BACKENDS", "ldap+internal, oauth2"}};
  auto loaded = load_settings(sources, R"(
    http.oauth_client_secret = "sesame"
    auth.ldap.bind_password = "sesame"
    auth.oauth2.scope_prefix = ""
    [auth.oauth2.scope_aliases]
    "api://a.b=c" = "tag:monitoring read:*/*"
    [[auth.ldap.grant]]
    group = ["cn=a b,dc=org", "cn=c,dc=org"]
    vhost = "/"
    read = '^a\.'
    routing_key = ""
    [[auth.ldap.grant]]
    group = "*"
    tags = ["management"]
  )",
                              "file")
                    .value();
  CHECK(loaded.values.oauth2_signing_keys.at("b") == "/b.pem");
  CHECK(loaded.values.oauth2_scope_prefix == "");
  CHECK(loaded.values.ldap_grant_tables.at(0).groups.size() == 2);
  CHECK(loaded.values.ldap_grant_tables.at(1).groups.empty());
  CHECK(parse_auth_backends(loaded.values.auth_backends).value().at(0).authz == auth_source::internal);
  const auto printed = print_config(loaded);
  CHECK(printed.find("sesame") == std::string::npos);
  loaded.values.ldap_bind_password = loaded.values.http_oauth_client_secret = std::nullopt;
  CHECK(changed_settings(loaded.values, load_settings({}, printed, "file").value().values).empty());
}

TEST_CASE("a URL is printed without its password", "[login_setting]") {
  const auto loaded = load_settings({}, "auth.ldap.servers = ['ldap://admin:sesame@host']", "file").value();
  CHECK(print_config(loaded).find("ldap://admin:***@host") != std::string::npos);
}

TEST_CASE("an invalid login setting is explained without showing a secret", "[login_setting]") {
  const std::map<std::string, std::string> cases{
      {"auth.backends = []", "is empty"},
      {"auth.backends = 'http'", "unknown back end"},
      {"auth.backends = 'ldap+oauth2'", "sent a token"},
      {"auth.oauth2.algorithms = [1]", "array of strings"},
      {"auth.oauth2.scope_aliases.a.b = 'c'", "table of strings"},
      {"http.oauth_client_id = 'a'", "auth.backends"},
      {"auth.ldap.bind_password = sesame", "quotes"},
      {"[auth.ldap]\nbind_password = 'sesame'\nbind_password_file = 'a'", "remove one"},
      {"auth.ldap.bind_pasword = sesame", "strings in quotes"},
      {"[auth.ldap]\nbind_password sesame==", "strings in quotes"},
      {"auth.ldap = { bind_password = sesame }", "strings in quotes"},
      {"store.key_command = sesame", "quotes"},
      {"auth.ldap.servers = ldap://admin:sesame@host", "admin:***@host"},
      {"amqp.listen = 'amqp://admin:sesame@host/'", "admin:***@host"},
      {"[[auth.ldap.grant]]\nvhost = '/'", "group is missing"},
      {"[auth.ldap.grant]\nvhost = '/'", "double brackets"},
      {"[[auth.ldap.grant]]\ngroups = 'cn=a'", "unknown key"},
      {"[[auth.ldap.grant]]\ngroup = []", "a DN"},
      {"[[auth.ldap.grant]]\ngroup = ''", "a DN"}};
  for (const auto& one : cases) {
    const auto text = load_settings({}, one.first, "file").error().text;
    CAPTURE(one.first, text);
    CHECK(text.find(one.second) != std::string::npos);
    CHECK(text.find("sesame") == std::string::npos);
  }
}
