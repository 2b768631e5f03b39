#include "node/config/auth_config.hpp"

#include "base/secret_file.hpp"
#include "broker/auth/ldap_backend.hpp"
#include "broker/auth/oauth_backend.hpp"
#include "node/config/login_setting.hpp"

namespace posthorn {
namespace {

result<secret> secret_setting(const std::string& name, const std::optional<secret>& text,
                              const std::optional<std::filesystem::path>& file) {
  if (!file) return text.value_or(secret{});
  auto content = read_secret_file(*file);
  if (!content) return refused(name + "_file: " + content.error().text);
  return content;
}

oauth_settings oauth_settings_of(const settings& chosen) {
  return {.resource_server_id = chosen.oauth2_resource_server_id.value_or(""),
          .issuer = chosen.oauth2_issuer.value_or(""),
          .jwks_uri = chosen.oauth2_jwks_uri.value_or(""),
          .ca_file = chosen.oauth2_ca_file.value_or("").string(),
          .signing_keys = chosen.oauth2_signing_keys,
          .default_key = chosen.oauth2_default_key.value_or(""),
          .algorithms = chosen.oauth2_algorithms,
          .verify_aud = chosen.oauth2_verify_aud,
          .scope_prefix = chosen.oauth2_scope_prefix,
          .additional_scopes_key = chosen.oauth2_additional_scopes_key,
          .scope_aliases = chosen.oauth2_scope_aliases,
          .preferred_username_claims = chosen.oauth2_preferred_username_claims,
          .timeout = chosen.oauth2_timeout,
          .jwks_refresh_interval = chosen.oauth2_jwks_refresh_interval};
}

ldap_settings ldap_settings_of(const settings& chosen, secret password) {
  return {.servers = chosen.ldap_servers,
          .starttls = chosen.ldap_starttls,
          .ca_file = chosen.ldap_ca_file.value_or("").string(),
          .certificate = chosen.ldap_certificate.value_or("").string(),
          .key = chosen.ldap_key.value_or("").string(),
          .user_dn_pattern = chosen.ldap_user_dn_pattern.value_or(""),
          .user_base = chosen.ldap_user_base.value_or(""),
          .user_filter = chosen.ldap_user_filter.value_or(""),
          .bind_dn = chosen.ldap_bind_dn.value_or(""),
          .bind_password = std::move(password),
          .member_attribute = chosen.ldap_member_attribute,
          .nested_group_base = chosen.ldap_nested_group_base.value_or(""),
          .grants = chosen.ldap_grant_tables,
          .timeout = chosen.ldap_timeout,
          .cache_ttl = chosen.ldap_cache_ttl,
          .threads = chosen.ldap_threads};
}

}  // namespace

result<std::shared_ptr<const auth_settings>> auth_settings_of(const settings& chosen) {
  auto steps = parse_auth_backends(chosen.auth_backends);
  if (!steps) return steps.error();
  auth_settings out;
  if (*steps == out.backends) return std::shared_ptr<const auth_settings>{};
  out.backends = std::move(*steps);
  if (names_backend(out.backends, auth_source::oauth2)) {
    out.oauth = oauth_settings_of(chosen);
    if (const auto checked = check_oauth_settings(out.oauth); !checked) return checked.error();
  }
  if (names_backend(out.backends, auth_source::ldap)) {
    auto password =
        secret_setting("auth.ldap.bind_password", chosen.ldap_bind_password, chosen.ldap_bind_password_file);
    if (!password) return password.error();
    out.ldap = ldap_settings_of(chosen, std::move(*password));
    if (const auto checked = check_ldap_backend(out.ldap); !checked) return checked.error();
  }
  return std::make_shared<const auth_settings>(std::move(out));
}

result<http::oauth_client_settings> oauth_client_settings_of(const settings& chosen) {
  auto password = secret_setting("http.oauth_client_secret", chosen.http_oauth_client_secret,
                                 chosen.http_oauth_client_secret_file);
  if (!password) return password.error();
  http::oauth_client_settings out;
  out.client_id = chosen.http_oauth_client_id.value().text;
  out.client_secret = std::move(*password);
  out.scopes = chosen.http_oauth_scopes.value_or("");
  out.provider_url = chosen.http_oauth_provider_url.value_or(chosen.oauth2_issuer.value_or(""));
  out.authorization_params = chosen.http_oauth_authorization_params.value_or("");
  out.redirect_url = chosen.http_oauth_redirect_url.value_or("");
  out.ca_file = chosen.oauth2_ca_file.value_or("").string();
  out.timeout = chosen.oauth2_timeout;
  return out;
}

}  // namespace posthorn
