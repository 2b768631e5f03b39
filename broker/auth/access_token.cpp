#include "broker/auth/access_token.hpp"

#include "base/base64.hpp"
#include "broker/auth/jose_json.hpp"
#include "broker/auth/token_scopes.hpp"

#include <algorithm>

namespace posthorn {

namespace {

struct unverified_token {
  std::string algorithm, key_id, payload;
};

result<unverified_token> parse_compact_token(std::string_view token) {
  const auto malformed = [] { return refused("the token is not a signed JWT"); };
  const auto first = token.find('.'), last = token.rfind('.');
  if (first == last) return malformed();
  const auto header_json = octets_of_base64(token.substr(0, first), base64_form::url_safe);
  auto payload = octets_of_base64(token.substr(first + 1, last - first - 1), base64_form::url_safe);
  const auto signature = octets_of_base64(token.substr(last + 1), base64_form::url_safe);
  if (!header_json || !payload || !signature || payload->empty() || signature->empty()) return malformed();
  const auto header = jose::parse_object(*header_json);
  if (!header) return malformed();
  if (header->contains("crit"))
    return refused("the token requires an extension ('crit') that is not supported");
  return unverified_token{std::string{jose::string_at(*header, "alg")},
                          std::string{jose::string_at(*header, "kid")}, std::move(*payload)};
}

result<void> check_token_algorithm(const std::string& algorithm, const oauth_settings& settings) {
  const auto is_in = [&algorithm](const auto& list) {
    return std::find(list.begin(), list.end(), algorithm) != list.end();
  };
  const auto subject = "the token's algorithm " + jose::for_log(algorithm);
  if (!is_in(signature_algorithms)) return refused(subject + " is not supported");
  if (!settings.algorithms.empty() && !is_in(settings.algorithms))
    return refused(subject + " is not in auth.oauth2.algorithms");
  return {};
}

result<std::chrono::sys_seconds> time_claim(const boost::json::object& claims, std::string_view name) {
  constexpr double year_2200 = 7'258'118'400;  // Much later times overflow a clock that counts nanoseconds.
  const auto* claim = claims.if_contains(name);
  if (claim == nullptr || !claim->is_number())
    return refused("the token has no numeric claim " + in_quotes(name));
  const auto seconds = claim->to_number<double>();
  return std::chrono::sys_seconds{
      std::chrono::seconds{seconds > 0 ? static_cast<std::int64_t>(std::min(seconds, year_2200)) : 0}};
}

// Returns when the token expires.
result<std::chrono::sys_seconds> check_token_times(const boost::json::object& claims,
                                                   std::chrono::sys_seconds now) {
  const auto end = time_claim(claims, "exp");
  if (!end) return end.error();
  if (*end <= now) return refused("the token expired " + std::to_string((now - *end).count()) + " s ago");
  for (const std::string_view name : {"nbf", "iat"}) {
    if (!claims.contains(name)) continue;
    const auto start = time_claim(claims, name);
    if (!start) return start.error();
    if (*start <= now + token_clock_skew_max) continue;
    return refused("the token is not valid yet: its " + in_quotes(name) + " is " +
                   std::to_string((*start - now).count()) + " s ahead of this node's clock");
  }
  return *end;
}

result<void> check_issuer_and_audience(const boost::json::object& claims, const oauth_settings& settings) {
  const auto issuer = jose::string_at(claims, "iss");
  if (issuer != settings.issuer)
    return refused("the token's issuer is " + jose::for_log(issuer) + ", not " + in_quotes(settings.issuer));
  if (!settings.verify_aud || jose::includes(claims, "aud", settings.resource_server_id)) return {};
  const auto* audience = claims.if_contains("aud");
  if (audience == nullptr) return refused("the token has no audience ('aud')");
  return refused(
      "the token's audience " +
      jose::for_log(audience->is_string() ? std::string{jose::string_of(*audience)} : json_text(*audience)) +
      " does not include " + in_quotes(settings.resource_server_id));
}

result<std::string> token_user_name(const boost::json::object& claims, const oauth_settings& settings) {
  auto candidates = settings.preferred_username_claims;
  candidates.emplace_back("sub");
  candidates.emplace_back("client_id");
  for (const auto& claim : candidates) {
    if (const auto name = jose::string_at(claims, claim); !name.empty()) return std::string{name};
  }
  return refused("the token has neither 'sub' nor 'client_id': set auth.oauth2.preferred_username_claims");
}

}  // namespace

token_check check_claims(std::string_view payload, const oauth_settings& settings,
                         std::chrono::sys_seconds now) {
  const auto claims = jose::parse_object(payload);
  if (!claims) return {refused("the token's payload is not a JSON object")};
  if (const auto checked = check_issuer_and_audience(*claims, settings); !checked) return {checked.error()};
  const auto expires_at = check_token_times(*claims, now);
  if (!expires_at) return {expires_at.error()};
  auto name = token_user_name(*claims, settings);
  if (!name) return {name.error()};
  auto rights = rights_of_claims(*claims, settings);
  return {.who = identity::make({.name = std::move(*name),
                                 .backend = "oauth2",
                                 .tags = std::move(rights.tags),
                                 .grants = std::move(rights.grants),
                                 .expires_at = *expires_at}),
          .warnings = std::move(rights.warnings)};
}

token_check check_token(std::string_view token, std::span<const signing_key> keys,
                        const oauth_settings& settings, std::chrono::sys_seconds now) {
  const auto parsed = parse_compact_token(token);
  if (!parsed) return {parsed.error()};
  if (const auto allowed = check_token_algorithm(parsed->algorithm, settings); !allowed)
    return {allowed.error()};
  const auto& key_id = parsed->key_id.empty() ? settings.default_key : parsed->key_id;
  bool is_known = false;
  for (const auto& key : keys) {
    if (!key_id.empty() && key.id() != key_id) continue;
    if (key.verifies(token, parsed->algorithm)) return check_claims(parsed->payload, settings, now);
    is_known = true;
  }
  if (key_id.empty())
    return {.who = refused("the token's signature matches no known key"), .is_key_unknown = true};
  if (is_known) return {refused("the token's signature does not match the key " + jose::for_log(key_id))};
  return {.who = refused("the token's key " + jose::for_log(key_id) + " is unknown"), .is_key_unknown = true};
}

}  // namespace posthorn
