#include "posthorn/tokens.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

namespace posthorn {

allow_rule allow_rule::actor(std::string_view name) {
  const auto slash = name.find('/');
  texts selection{{"kind", std::string{name.substr(0, slash)}}};
  // The node rejects a rule without an id.
  if (slash != std::string_view::npos) selection.emplace_back("id", name.substr(slash + 1));
  return allow_rule{std::move(selection)};
}

allow_rule allow_rule::prefix(std::string_view kind, std::string_view start) {
  return allow_rule{texts{{"kind", std::string{kind}}, {"prefix", std::string{start}}}};
}

allow_rule allow_rule::list(std::string_view kind, std::string_view list, const list_value& value) {
  return allow_rule{texts{{"kind", std::string{kind}}, {"list", std::string{list}}, {"value", value.text()}}};
}

allow_rule allow_rule::handlers(const std::vector<std::string>& names) const {
  auto out = *this;
  out.handlers_.insert(out.handlers_.end(), names.begin(), names.end());
  return out;
}

allow_rule allow_rule::outputs(const std::vector<std::string>& names) const {
  auto out = *this;
  out.outputs_.insert(out.outputs_.end(), names.begin(), names.end());
  return out;
}

allow_rule allow_rule::result() const {
  auto out = *this;
  out.allows_result_ = true;
  return out;
}

allow_rule allow_rule::cancel() const {
  auto out = *this;
  out.allows_cancel_ = true;
  return out;
}

result<issued_token> token_issuer::create(const token_options& options) const {
  // JSON would replace invalid bytes, so two subjects or ids could become equal.
  if (!is_utf8(options.subject)) return refused("the subject of a token must be UTF-8");
  boost::json::object arguments{{"subject", options.subject},
                                {"expiresAfter", options.expires_after.value().count()}};
  if (!user_.empty()) arguments["issuer"] = user_;
  if (!options.claims.empty() && !(arguments["claims"] = parse_json(options.claims).value).is_object())
    return refused("the claims of a token must be a JSON object");
  auto& rules = arguments["allow"].emplace_array();
  for (const auto& rule : options.allow) {
    boost::json::object out;
    for (const auto& [field, text] : rule.selection_) {
      if (!is_utf8(text)) return refused("the " + field + " of a rule must be UTF-8");
      out[field] = text;
    }
    if (!rule.handlers_.empty())
      out["handlers"] = boost::json::array(rule.handlers_.begin(), rule.handlers_.end());
    if (!rule.outputs_.empty())
      out["outputs"] = boost::json::array(rule.outputs_.begin(), rule.outputs_.end());
    if (rule.allows_result_) out["result"] = true;
    if (rule.allows_cancel_) out["cancel"] = true;
    rules.emplace_back(std::move(out));
  }
  const auto reply = call_("tokens.create", json_text(arguments));
  if (!reply) return reply.error();
  const auto given = parse_json(*reply).value;
  issued_token out{text_at(given, "token"), std::chrono::system_clock::time_point{
                                                std::chrono::milliseconds{number_at(given, "expiresAt")}}};
  if (out.token.empty()) return corrupted("the reply to 'tokens.create' has no token");
  return out;
}

}  // namespace posthorn
