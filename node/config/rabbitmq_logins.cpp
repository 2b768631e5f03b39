#include "node/config/rabbitmq_logins.hpp"

#include "base/letter_case.hpp"
#include "base/typed_text.hpp"
#include "base/url.hpp"
#include "node/config/login_setting.hpp"
#include "node/config/rabbitmq_ldap_queries.hpp"

#include <array>

namespace posthorn {
namespace {

using renamed_key = std::pair<std::string_view, std::string_view>;

// Of two keys for one setting, the later one in this table counts.
constexpr auto renamed_login_keys = std::to_array<renamed_key>({
    {"auth_oauth2.resource_server_id", "auth.oauth2.resource_server_id"},
    {"auth_oauth2.issuer", "auth.oauth2.issuer"},
    {"auth_oauth2.jwks_url", "auth.oauth2.jwks_uri"},
    {"auth_oauth2.jwks_uri", "auth.oauth2.jwks_uri"},
    {"auth_oauth2.https.cacertfile", "auth.oauth2.ca_file"},
    {"auth_oauth2.default_key", "auth.oauth2.default_key"},
    {"auth_oauth2.verify_aud", "auth.oauth2.verify_aud"},
    {"auth_oauth2.scope_prefix", "auth.oauth2.scope_prefix"},
    {"auth_oauth2.additional_scopes_key", "auth.oauth2.additional_scopes_key"},
    {"auth_ldap.ssl_options.cacertfile", "auth.ldap.ca_file"},
    {"auth_ldap.ssl_options.certfile", "auth.ldap.certificate"},
    {"auth_ldap.ssl_options.keyfile", "auth.ldap.key"},
    {"auth_ldap.connection_pool_size", "auth.ldap.threads"},
});

constexpr auto renamed_dashboard_keys = std::to_array<renamed_key>({
    {"management.oauth_client_id", "http.oauth_client_id"},
    {"management.oauth_client_secret", "http.oauth_client_secret"},
    {"management.oauth_scopes", "http.oauth_scopes"},
    {"management.oauth_provider_url", "http.oauth_provider_url"},
});

// Why a key that contains the first string was not converted. The first row that fits counts.
constexpr auto unused_login_keys = std::to_array<renamed_key>({
    {"crl_check", "certificate revocation lists are not checked"},
    {"verif", "the server's certificate and host name are always verified"},
    {"resource_servers.", "a node is one resource server: set auth.oauth2.resource_server_id"},
    {"oauth_providers.", "a node trusts one provider: set auth.oauth2.issuer"},
    {"auth_cache.", "only successful LDAP logins are cached: see auth.ldap.cache_ttl"},
    {"_bind", "all searches use auth.ldap.bind_dn if it is set, and otherwise the user's own bind"},
    {"auth_ldap.", "it has no counterpart, or is not needed: see docs/operating/ldap.md"},
    {"", "it has no counterpart, or is not needed: see docs/operating/logins.md"},
});

// Each key is removed when it is used, so that those which mean nothing here remain.
class login_importer {
public:
  explicit login_importer(const std::vector<formation_key>& keys) {
    for (const auto& one : keys) keys_.insert_or_assign(one.key, one);
  }

  imported_formation run(const std::optional<config_term>& advanced) && {
    take_chain();
    take_default_provider();
    for (const auto& [theirs, ours] : renamed_login_keys) take_as(ours, theirs);
    take_oauth();
    take_dashboard();
    if (advanced) take_advanced(*advanced);
    if (const auto servers = take_all("auth_ldap.servers."); !servers.empty()) {
      take_ldap_servers(servers);
      take_ldap_queries(servers.front(), advanced.has_value());
      take_ldap_users(servers.front());
    }
    for (const auto& entry : keys_) {
      const auto fits = [&entry](const renamed_key& row) {
        return entry.first.find(row.first) != std::string::npos;
      };
      if (entry.second.value != "verify_peer")
        report(entry.second,
               std::string{std::find_if(unused_login_keys.begin(), unused_login_keys.end(), fits)->second});
    }
    return std::move(out_);
  }

private:
  using found_key = std::optional<formation_key>;

  void set(std::string_view name, std::string value, const formation_key& from) {
    out_.settings.push_back({name, std::move(value), from});
  }
  void report(const formation_key& from, std::string why) {
    out_.rest.push_back({from.line, from.key, std::move(why)});
  }

  found_key take(std::string_view name) {
    auto entry = keys_.extract(std::string{name});
    return entry.empty() ? std::nullopt : found_key{std::move(entry.mapped())};
  }

  found_key take_unless_none(std::string_view name) {
    const auto found = take(name);
    return found && found->value == "none" ? std::nullopt : found;
  }

  std::string value_of(std::string_view name, const std::string& otherwise = {}) {
    const auto found = take_unless_none(name);
    return found ? found->value : otherwise;
  }

  bool take_as(std::string_view ours, std::string_view theirs) {
    const auto found = take(theirs);
    if (found && found->value.starts_with("encrypted:"))
      report(*found, "encrypted values are not supported: write the plain value");
    else if (found)
      set(ours, found->value, *found);
    return found.has_value();
  }

  // Returns the keys with this prefix, in the order of their names.
  std::vector<formation_key> take_all(const std::string& prefix) {
    std::vector<formation_key> found;
    for (auto at = keys_.lower_bound(prefix); at != keys_.end() && at->first.starts_with(prefix);
         at = keys_.erase(at)) {
      found.push_back(at->second);
      found.back().key = at->first;
    }
    return found;
  }

  static std::string short_backend_name(const std::string& name) {
    constexpr std::string_view prefix = "rabbit_auth_backend_";
    if (name.starts_with(prefix)) return name.substr(prefix.size());
    return name == "oauth" ? "oauth2" : name;
  }

  // Returns the back ends that `key`, `key`.authn and `key`.authz name for authentication and authorization.
  std::pair<std::string, std::string> take_backends(const std::string& key) {
    const auto plain = value_of(key);
    const auto authn = value_of(key + ".authn", plain), authz = value_of(key + ".authz", plain);
    return {short_backend_name(authn.empty() ? authz : authn),
            short_backend_name(authz.empty() ? authn : authz)};
  }

  // An empty chain stays empty, so that the node does not start with local users that RabbitMQ ignored.
  void take_chain() {
    const std::string prefix = "auth_backends.";
    std::map<std::pair<std::size_t, std::string>, formation_key> steps;  // in numeric order
    for (const auto& [key, one] : keys_) {
      const auto step = key.substr(0, key.find('.', prefix.size()));
      if (key.starts_with(prefix)) steps.try_emplace({step.size(), step}, one);
    }
    if (steps.empty()) return;
    auto cached = take_backends("auth_cache.cached_backend");
    if (cached.first.empty()) cached = {"internal", "internal"};
    string_list_setting chain;
    for (const auto& [step, from] : steps) {
      auto [authn, authz] = take_backends(step.second);
      if ((authn == "cache" && cached.first == "ldap") || (authz == "cache" && cached.second == "ldap"))
        caches_ldap_ = true;
      if (authn == "cache") authn = cached.first;
      if (authz == "cache") authz = cached.second;
      const auto entry = authn == authz ? authn : authn + '+' + authz;
      if (!parse_auth_backends({entry})) {
        report(from,
               "'" + entry + "' is not supported, so its users cannot log in: see docs/operating/logins.md");
        continue;
      }
      chain.push_back(entry);
      if (authz == "ldap") ldap_authorizes_ = true;
    }
    set("auth.backends", as_toml(chain), {steps.begin()->second.line, "auth_backends", {}});
  }

  // The default provider replaces the provider that the top-level keys describe.
  void take_default_provider() {
    const auto name = take("auth_oauth2.default_oauth_provider");
    if (!name) return;
    for (const std::string key : {"issuer", "jwks_ur", "signing_keys.", "https.", "default_key"}) {
      for (const auto& one : take_all("auth_oauth2." + key))
        report(one, "the default provider is used instead");
    }
    const auto prefix = "auth_oauth2.oauth_providers." + name->value + '.';
    const auto own = take_all(prefix);
    const auto is_algorithm = [&prefix](const formation_key& one) {
      return one.key.starts_with(prefix + "algorithms.");
    };
    if (std::any_of(own.begin(), own.end(), is_algorithm)) take_all("auth_oauth2.algorithms.");
    for (const auto& one : own) keys_.insert_or_assign("auth_oauth2." + one.key.substr(prefix.size()), one);
  }

  void set_list(std::string_view ours, const std::vector<formation_key>& found) {
    string_list_setting values;
    for (const auto& one : found) values.push_back(one.value);
    if (!found.empty()) set(ours, as_toml(values), found.front());
  }

  // An entry is PREFIX.NAME = VALUE, or the pair PREFIX.N.alias = NAME and PREFIX.N.scope = VALUE.
  void take_map(std::string_view ours, const std::string& prefix) {
    const auto found = take_all(prefix);
    string_map_setting values;
    for (std::size_t i = 0; i < found.size(); ++i) {
      const auto& one = found[i];
      const auto partner = one.key.substr(0, one.key.rfind('.')) + ".scope";
      if (one.key.ends_with(".alias") && i + 1 < found.size() && found[i + 1].key == partner)
        values[one.value] = found[++i].value;
      else
        values[one.key.substr(prefix.size())] = one.value;
    }
    if (!found.empty()) set(ours, as_toml(values), found.front());
  }

  void take_oauth() {
    take_map("auth.oauth2.signing_keys", "auth_oauth2.signing_keys.");
    take_map("auth.oauth2.scope_aliases", "auth_oauth2.scope_aliases.");
    set_list("auth.oauth2.preferred_username_claims", take_all("auth_oauth2.preferred_username_claims."));
    const auto algorithms = take_all("auth_oauth2.algorithms.");
    std::vector<formation_key> supported;
    for (const auto& one : algorithms) {
      if (one.value.starts_with("HS"))
        report(one, "tokens signed with a shared secret are not supported: use a key pair");
      else
        supported.push_back(one);
    }
    // An empty list would allow every algorithm.
    set_list("auth.oauth2.algorithms", supported.empty() ? algorithms : supported);
  }

  void take_dashboard() {
    if (!http::is_same(value_of("management.oauth_enabled"), "true")) {
      for (const auto& one : take_all("management.oauth_"))
        report(one, "management.oauth_enabled is not true");
    }
    for (const auto& [theirs, ours] : renamed_dashboard_keys) take_as(ours, theirs);
    const std::string prefix = "management.oauth_authorization_endpoint_params.";
    const auto parameters = take_all(prefix);
    std::string query;
    for (const auto& one : parameters)
      query += '&' + percent_encode(one.key.substr(prefix.size())) + '=' + percent_encode(one.value);
    if (!query.empty()) set("http.oauth_authorization_params", query.substr(1), parameters.front());
  }

  void take_ldap_servers(const std::vector<formation_key>& servers) {
    const bool is_ldaps = http::is_same(value_of("auth_ldap.use_ssl"), "true");
    const bool has_tls = http::is_same(value_of("auth_ldap.use_starttls"), "true") || is_ldaps;
    const auto port = value_of("auth_ldap.port", "389");
    auto urls = servers;
    bool is_local = true;
    for (auto& one : urls) {
      is_local = is_local && (one.value == "localhost" || one.value == "127.0.0.1" || one.value == "::1");
      const auto host = one.value.find(':') == std::string::npos ? one.value : '[' + one.value + ']';
      one.value = (is_ldaps ? "ldaps://" : "ldap://") + host + ':' + port;
    }
    set_list("auth.ldap.servers", urls);
    const formation_key starttls{0, "auth_ldap.use_starttls", {}};
    if (!has_tls && is_local) set("auth.ldap.starttls", "false", starttls);
    if (!has_tls && !is_local)
      report(
          starttls,
          "the node uses StartTLS: to send passwords unencrypted as before, set auth.ldap.starttls = false");
    if (const auto timeout = take("auth_ldap.timeout"))
      set("auth.ldap.timeout", timeout->value + " ms", *timeout);
    if (!caches_ldap_)
      set("auth.ldap.cache_ttl", "0 s", {0, "RabbitMQ had no cache", {}});
    else if (const auto ttl = take("auth_cache.cache_ttl"))
      set("auth.ldap.cache_ttl", ttl->value + " ms", *ttl);
  }

  bool take_service_account(const std::string& key) {
    if (keys_.contains(key) || !take_as("auth.ldap.bind_dn", key + ".user_dn")) return false;
    take_as("auth.ldap.bind_password", key + ".password");
    return true;
  }

  bool set_user_pattern(std::string_view ours, const std::string& text, const formation_key& from) {
    const auto converted = import_variables(text, {"username"});
    if (converted)
      set(ours, *converted, from);
    else
      report(from, "only the variable ${username} is supported: set " + std::string{ours});
    return converted.has_value();
  }

  void take_ldap_users(const formation_key& server) {
    const auto name = take("auth_ldap.user_dn_pattern")
                          .value_or(formation_key{server.line, "auth_ldap.user_dn_pattern", "${username}"});
    const auto attribute = take_unless_none("auth_ldap.dn_lookup_attribute");
    const bool has_account = attribute && take_service_account("auth_ldap.dn_lookup_bind");
    if (!has_account) take_service_account("auth_ldap.other_bind");
    const bool searches_first = value_of("auth_ldap.dn_lookup_bind") == "anon" || has_account;
    if (!attribute) {
      if (name.value == "${username}") return set("auth.ldap.user_dn_pattern", "{dn}", name);
      set_user_pattern("auth.ldap.user_dn_pattern", name.value, name);
      return;
    }
    // RabbitMQ compares the attribute with the filled pattern, in which no character is special.
    if (name.value.find_first_of("*()\\") != std::string::npos)
      return report(name, "write it as a filter in auth.ldap.user_filter, and set auth.ldap.user_base");
    if (!set_user_pattern("auth.ldap.user_filter", '(' + attribute->value + '=' + name.value + ')',
                          *attribute))
      return;
    const auto bind_name = take_unless_none("auth_ldap.user_bind_pattern").value_or(name);
    if (searches_first || set_user_pattern("auth.ldap.user_dn_pattern", bind_name.value, bind_name))
      take_as("auth.ldap.user_base", "auth_ldap.dn_lookup_base");
  }

  void take_advanced(const config_term& applications) {
    for (const auto& application : applications.items) {
      for (const auto& entry : application.items[1].items) {
        const std::string key{entry.tag(2)};
        const formation_key from{0, "advanced.config: " + application.items[0].text + '.' + key, {}};
        if (key == "auth_backends") set("auth.backends", "[]", from);  // It overrides rabbitmq.conf.
        const bool is_query = key == "tag_queries" || key.ends_with("_access_query");
        if (!is_query || application.tag(2) != "rabbitmq_auth_backend_ldap") {
          report(from, "only LDAP queries are read from this file: write the setting in rabbitmq.conf");
          continue;
        }
        const auto name = key == "tag_queries" ? "tags" : key.substr(0, key.rfind('_'));
        queries_.try_emplace(name, entry.items[1]);
        query_sources_.try_emplace(name, from);
      }
    }
  }

  // As in RabbitMQ, advanced.config has precedence.
  void take_ldap_query(const std::string& name, bool has_advanced) {
    if (queries_.contains(name)) return;
    const auto key = "auth_ldap.queries." + name;
    const auto from = take(key).value_or(formation_key{0, key, name == "tags" ? "[]" : "{constant, true}"});
    if (from.line == 0 && !has_advanced)
      return report(from,
                    "it allows nothing, because it may be in advanced.config: add --advanced FILE, or "
                    "--advanced /dev/null for RabbitMQ's default");
    auto parsed = parse_config_term(from.value);
    if (!parsed) return report(from, "it allows nothing: " + parsed.error().text);
    queries_.emplace(name, std::move(*parsed));
    query_sources_.emplace(name, from);
  }

  void take_ldap_queries(const formation_key& server, bool has_advanced) {
    if (!ldap_authorizes_) return;
    for (const auto* name : {"vhost_access", "resource_access", "topic_access", "tags"})
      take_ldap_query(name, has_advanced);
    const auto made = import_ldap_queries(queries_);
    for (const auto& [name, what] : made.losses) report(query_sources_.at(name), what);
    const formation_key from{server.line, "the LDAP queries", {}};
    if (!made.grants.empty()) set("auth.ldap.grant", as_toml(made.grants), from);
    if (!made.member_attribute.empty()) set("auth.ldap.member_attribute", made.member_attribute, from);
    if (!made.is_nested) return;
    auto base = take_unless_none("auth_ldap.group_lookup_base");
    if (const auto other = keys_.find("auth_ldap.dn_lookup_base"); !base && other != keys_.end())
      base = other->second;
    if (base) set("auth.ldap.nested_group_base", base->value, *base);
  }

  std::map<std::string, formation_key> keys_;
  imported_formation out_;
  ldap_queries queries_;
  std::map<std::string, formation_key> query_sources_;
  bool caches_ldap_ = false, ldap_authorizes_ = false;
};

}  // namespace

result<config_term> parse_advanced_config(std::string_view text) {
  auto parsed = parse_config_term(with_plain_spaces(text).empty() ? "[]" : text);
  if (!parsed) return parsed;
  const auto is_application = [](const config_term& one) {
    return !one.tag(2).empty() && one.items[1].kind == config_term::shape::list;
  };
  if (parsed->kind != config_term::shape::list ||
      !std::all_of(parsed->items.begin(), parsed->items.end(), is_application))
    return refused("expected a list of {APPLICATION, [SETTINGS]}");
  return parsed;
}

imported_formation import_logins(const std::vector<formation_key>& keys,
                                 const std::optional<config_term>& advanced) {
  return login_importer{keys}.run(advanced);
}

}  // namespace posthorn
