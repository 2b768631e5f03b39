#include "access/call_token.hpp"

#include "access/account_name.hpp"
#include "access/manifest_part.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"

#include <algorithm>

namespace posthorn {

namespace {

constexpr std::size_t token_name_size_max = 255, token_depth_max = 16;

void refuse_other_fields(const manifest_part& from, std::initializer_list<std::string_view> known) {
  for (const auto& one : from.all()) {
    if (!one.value().is_null() && std::ranges::find(known, std::string_view{one.key()}) == known.end())
      from.fail(one.key(), "is unknown here");
  }
}

std::string token_name(const manifest_part& from, const char* field, std::size_t size_min = 1) {
  auto out = from.text(field);
  if (out.size() < size_min || out.size() > token_name_size_max)
    from.fail(field, "must have " + std::to_string(size_min) + " to " + std::to_string(token_name_size_max) +
                         " bytes");
  return out;
}

std::vector<std::string> token_names(const manifest_part& rule, const char* field) {
  std::vector<std::string> out;
  for (const auto& one : rule.array(field)) {
    const auto* const name = one.if_string();
    if (name == nullptr || name->empty() || name->size() > token_name_size_max ||
        name->starts_with("posthorn.") || *name == "*")
      rule.fail(field, "must list the application's own names, one by one");
    out.emplace_back(std::string_view{*name});
  }
  return out;
}

// Returns true for ASCII characters other than letters and digits.
constexpr bool is_id_separator(char c) noexcept {
  const bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
  return static_cast<unsigned char>(c) < 0x80 && !is_letter && (c < '0' || c > '9');
}

token_rule read_token_rule(const boost::json::value& given) {
  const manifest_part from{given, "a rule"};
  token_rule out{token_name(from, "kind")};
  if (out.kind.find('/') != std::string::npos) from.fail("kind", "must not contain '/'");
  if (from.has("list")) {
    refuse_other_fields(from, {"kind", "list", "value"});
    out.list = token_name(from, "list");
    out.value = token_name(from, "value", 0);
    return out;
  }
  refuse_other_fields(from, {"kind", "id", "prefix", "handlers", "outputs", "result", "cancel"});
  out.is_prefix = from.has("prefix");
  if (out.is_prefix == from.has("id")) from.fail("id", "or 'prefix' is needed, but not both");
  out.id = out.is_prefix ? token_name(from, "prefix", 0) : token_name(from, "id");
  if (out.is_prefix && !out.id.empty() && !is_id_separator(out.id.back())) {
    from.fail("prefix", "must end with a separator, as in " + in_quotes(out.id + ':') + ", because " +
                            in_quotes(out.id) + " would also cover " + in_quotes(out.id + 'x'));
  }
  out.handlers = token_names(from, "handlers");
  out.outputs = token_names(from, "outputs");
  out.allows_result = from.flag("result");
  out.allows_cancel = from.flag("cancel");
  if (!out.allows_calls() && out.outputs.empty())
    throw invalid_manifest{"a rule allows nothing: give it 'handlers', 'outputs', 'result' or 'cancel'"};
  return out;
}

boost::json::object token_rule_as_json(const token_rule& rule) {
  boost::json::object out{{"kind", json_of_text(rule.kind)}};
  if (!rule.list.empty()) {
    out["list"] = rule.list;
    out["value"] = rule.value;
    return out;
  }
  out[rule.is_prefix ? "prefix" : "id"] = rule.id;
  if (!rule.handlers.empty())
    out["handlers"] = boost::json::array(rule.handlers.begin(), rule.handlers.end());
  if (!rule.outputs.empty()) out["outputs"] = boost::json::array(rule.outputs.begin(), rule.outputs.end());
  if (rule.allows_result) out["result"] = true;
  if (rule.allows_cancel) out["cancel"] = true;
  return out;
}

bool is_rule_for(const token_rule& rule, std::string_view actor) {
  const auto slash = actor.find('/');
  if (!rule.list.empty() || slash == std::string_view::npos || actor.substr(0, slash) != rule.kind)
    return false;
  const auto id = actor.substr(slash + 1);
  return rule.is_prefix ? id.starts_with(rule.id) : id == rule.id;
}

}  // namespace

bool call_token::allows_message(std::string_view actor, std::string_view type) const {
  return std::ranges::any_of(rules, [&](const token_rule& rule) {
    if (!is_rule_for(rule, actor)) return false;
    if (type == "posthorn.join") return rule.allows_result;
    if (type == "posthorn.cancel") return rule.allows_cancel;
    if (type == "posthorn.poll") return !rule.handlers.empty();
    return std::ranges::count(rule.handlers, type) != 0;
  });
}

bool call_token::allows_output(std::string_view actor, std::string_view output) const {
  return std::ranges::any_of(rules, [&](const token_rule& rule) {
    return is_rule_for(rule, actor) && std::ranges::count(rule.outputs, output) != 0;
  });
}

bool call_token::allows_list(std::string_view kind, std::string_view list, std::string_view value) const {
  return !list.empty() && std::ranges::any_of(rules, [&](const token_rule& rule) {
    return rule.kind == kind && rule.list == list && rule.value == value;
  });
}

// The length keeps the two names apart.
std::string call_token::account() const {
  return external_account(std::to_string(issuer.size()) + ':' + issuer + ':' + subject, "token");
}

bool call_token::is_revoked(const session_token_registry& registry) const {
  return !registry.is_good({.user = issuer, .epoch = epoch});
}

std::string call_token::json() const {
  boost::json::object out{{"subject", json_of_text(subject)}, {"expiresAfter", lifetime}};
  if (claims != "{}") out["claims"] = parse_json(claims).value;
  auto& allow = out["allow"].emplace_array();
  for (const auto& rule : rules) allow.emplace_back(token_rule_as_json(rule));
  return json_text(out);
}

result<call_token> read_call_token(std::string_view json) try {
  if (json.size() > 8 * call_token::text_size_max)
    return refused("the token would be too long: use fewer rules");
  const auto parsed = parse_json(json, token_depth_max);
  if (parsed.failure)
    return refused("a token is described by JSON of at most " + std::to_string(token_depth_max) + " levels");
  const manifest_part from{parsed.value, "the token"};
  refuse_other_fields(from, {"subject", "claims", "expiresAfter", "allow"});
  call_token out{token_name(from, "subject")};
  out.claims = json_text(from.object("claims").all());
  if (out.claims.size() > call_token::claims_size_max)
    from.fail("claims", "may have " + std::to_string(call_token::claims_size_max) + " bytes of JSON");
  from.read_number("expiresAfter", out.lifetime, call_token::lifetime_min, call_token::lifetime_max);
  const auto& allow = from.array("allow");
  if (allow.empty() || allow.size() > call_token::rules_max)
    from.fail("allow", "must have 1 to " + std::to_string(call_token::rules_max) + " rules");
  for (const auto& rule : allow) out.rules.push_back(read_token_rule(rule));
  return out;
} catch (const invalid_manifest& why) {
  return refused(why.what());
}

result<std::string> seal_call_token(const call_token& token, const std::string& key) {
  auto out = std::string{call_token::prefix} + sealed({.user = token.issuer,
                                                       .epoch = token.epoch,
                                                       .expires_at = token.expires_at,
                                                       .packed_identity = token.json()},
                                                      key);
  if (out.size() <= call_token::text_size_max) return out;
  return refused("the token would have " + std::to_string(out.size()) + " bytes, and the limit is " +
                 std::to_string(call_token::text_size_max) +
                 ": use fewer rules, or a prefix in place of many ids");
}

std::optional<call_token> open_call_token(std::string_view text, const std::string& key) {
  if (!is_call_token(text) || text.size() > call_token::text_size_max) return std::nullopt;
  auto box = unsealed(text.substr(call_token::prefix.size()), key);
  if (!box) return std::nullopt;
  auto out = read_call_token(box->packed_identity);
  if (!out) return std::nullopt;
  out->issuer = std::move(box->user);
  out->expires_at = box->expires_at;
  out->epoch = box->epoch;
  return std::move(*out);
}

}  // namespace posthorn
