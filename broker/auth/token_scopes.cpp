#include "broker/auth/token_scopes.hpp"

#include "base/url.hpp"
#include "broker/auth/jose_json.hpp"

#include <set>

namespace posthorn {

namespace {

std::vector<std::string_view> split_scope(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (auto end = text.find(separator); end != std::string_view::npos; end = text.find(separator)) {
    parts.push_back(text.substr(0, end));
    text.remove_prefix(end + 1);
  }
  parts.push_back(text);
  return parts;
}

std::string scope_prefix_of(const oauth_settings& settings) {
  return settings.scope_prefix.value_or(settings.resource_server_id + '.');
}

// The elements of a list are not split: a group named "former admins" must not match the alias "admins".
std::vector<std::string_view> scopes_in(const boost::json::value& claim) {
  if (!claim.is_array()) return split_scope(jose::string_of(claim), ' ');
  std::vector<std::string_view> scopes;
  for (const auto& element : claim.get_array()) scopes.push_back(jose::string_of(element));
  return scopes;
}

// Collects the scopes that are meant for this broker, with aliases resolved and the prefix removed.
class scope_collector {
public:
  explicit scope_collector(const oauth_settings& settings)
      : settings_(settings), prefix_(scope_prefix_of(settings)) {}

  // A member's name may itself contain dots, as a URL does. The JSON parser's depth limit bounds the recursion.
  void add_path(const boost::json::object& object, std::string_view path) {
    if (const auto* claim = object.if_contains(path)) add_claim(*claim);
    for (auto dot = path.find('.'); dot != std::string_view::npos; dot = path.find('.', dot + 1)) {
      if (const auto* inner = object.if_contains(path.substr(0, dot))) descend(*inner, path.substr(dot + 1));
    }
  }

  [[nodiscard]] const std::set<std::string_view>& scopes() const noexcept { return scopes_; }

private:
  void descend(const boost::json::value& value, std::string_view path) {
    if (value.is_object()) add_path(value.get_object(), path);
    if (!value.is_array()) return;
    for (const auto& element : value.get_array()) descend(element, path);
  }

  void add_claim(const boost::json::value& claim) {
    if (!claim.is_object()) {
      for (const auto scope : scopes_in(claim)) add_with_alias(scope);
    } else if (const auto* own = claim.get_object().if_contains(settings_.resource_server_id)) {
      // In an object, the resource server's id takes the place of the prefix.
      for (const auto scope : scopes_in(*own)) scopes_.insert(scope);
    }
  }

  void add_with_alias(std::string_view scope) {
    const auto alias = settings_.scope_aliases.find(std::string{scope});
    if (alias == settings_.scope_aliases.end()) return add(scope);
    for (const auto meant : split_scope(alias->second, ' ')) add(meant);
  }

  void add(std::string_view scope) {
    if (scope.starts_with(prefix_)) scopes_.insert(scope.substr(prefix_.size()));
  }

  const oauth_settings& settings_;
  const std::string prefix_;
  std::set<std::string_view> scopes_;  // They point into the claims and the settings.
};

// Removes one wildcard, variable or literal from the start of `text`, and returns its regular expression.
result<std::string> take_scope_piece(std::string_view& text, const boost::json::object& claims) {
  const auto take = [&text](std::size_t size) {
    const auto piece = text.substr(0, size);
    text.remove_prefix(piece.size());
    return piece;
  };
  if (text.front() == '*') {
    take(text.find_first_not_of('*'));
    return std::string{R"([\s\S]*)"};
  }
  if (text.front() != '{') {
    const auto literal = percent_decode(take(text.find_first_of("*{")));
    if (!literal) return refused("write a literal '%' as %25");
    return pattern::quote(*literal);
  }
  const auto end = text.find('}');
  if (end == std::string_view::npos) return refused("write a literal '{' as %7B");
  const auto name = take(end + 1).substr(1, end - 1);
  if (name == "vhost") return std::string{"{vhost}"};
  // An empty value would turn "{team}*" into a permission for everything.
  const auto value = jose::string_at(claims, name);
  if (value.empty())
    return refused("the claim " + jose::for_log(name) + " is missing, empty or not a string");
  return pattern::quote(value);
}

result<std::string> pattern_of_wildcard(std::string_view text, const boost::json::object& claims) {
  if (text == "*") return std::string{".*"};
  std::string out = "^";
  while (!text.empty()) {
    const auto piece = take_scope_piece(text, claims);
    if (!piece) return piece.error();
    out += *piece;
    if (out.size() >= pattern::length_max) return refused("it is too long");
  }
  return out + '$';
}

result<grant> grant_of_scope(permission which, std::string_view resource, const boost::json::object& claims) {
  auto parts = split_scope(resource, '/');
  if (parts.size() == 2) parts.emplace_back("*");
  if (parts.size() != 3 || parts[0].empty() || parts[1].empty())
    return refused("write VHOST/NAME or VHOST/NAME/ROUTING_KEY, and a literal '/' as %2F");
  if (parts[0].find("{vhost}") != std::string_view::npos) return refused("write * for any virtual host");
  std::vector<std::string> patterns;
  for (const auto part : parts) {
    auto made = pattern_of_wildcard(part, claims);
    if (!made) return made.error();
    patterns.push_back(std::move(*made));
  }
  return grant{.vhost = patterns[0], .which = which, .name = patterns[1], .routing_key = patterns[2]};
}

void add_scope_rights(std::string_view scope, const boost::json::object& claims, token_rights& rights) {
  const auto colon = scope.find(':');
  if (colon == std::string_view::npos) return;
  const auto kind = scope.substr(0, colon), rest = scope.substr(colon + 1);
  if (kind == "tag" && !rest.empty()) rights.tags.emplace_back(rest);
  for (const auto which : {permission::configure, permission::write, permission::read}) {
    if (kind != to_string(which)) continue;
    if (auto made = grant_of_scope(which, rest, claims)) {
      rights.grants.push_back(std::move(*made));
    } else {
      rights.warnings.push_back("the scope " + jose::for_log(scope) + " is ignored: " + made.error().text);
    }
  }
}

}  // namespace

token_rights rights_of_claims(const boost::json::object& claims, const oauth_settings& settings) {
  scope_collector collector{settings};
  collector.add_path(claims, "scope");
  collector.add_path(claims, "authorization.permissions.scopes");  // Keycloak's requesting party tokens
  for (const auto& path : settings.additional_scopes_key) collector.add_path(claims, path);
  token_rights rights;
  for (const auto scope : collector.scopes()) add_scope_rights(scope, claims, rights);
  if (rights.tags.empty() && rights.grants.empty() && rights.warnings.empty()) {
    rights.warnings.push_back("a valid token has no scope such as " +
                              in_quotes(scope_prefix_of(settings) + "read:*/*") +
                              ". If its scopes should give it permissions, check auth.oauth2.scope_prefix "
                              "and auth.oauth2.additional_scopes_key");
  }
  return rights;
}

result<void> check_scope_aliases(const oauth_settings& settings) {
  const auto prefix = scope_prefix_of(settings);
  for (const auto& [alias, scopes] : settings.scope_aliases) {
    if (alias.empty()) return refused("auth.oauth2.scope_aliases has an alias without a name");
    for (const auto scope : split_scope(scopes, ' ')) {
      if (scope.empty() || scope.starts_with(prefix)) continue;
      return refused("auth.oauth2.scope_aliases: the scope " + in_quotes(scope) + " of " + in_quotes(alias) +
                     " must begin with the scope prefix " + in_quotes(prefix));
    }
  }
  return {};
}

}  // namespace posthorn
