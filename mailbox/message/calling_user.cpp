#include "mailbox/message/calling_user.hpp"

#include "base/json_text.hpp"
#include "mailbox/message/envelope.hpp"

#include <boost/json/object.hpp>

namespace posthorn {

std::optional<calling_user> calling_user::parse(std::string_view text) {
  if (text.empty()) return std::nullopt;
  if (text.front() != '{') return calling_user{std::string{text}};
  const auto parsed = json_value(text);
  if (!parsed || !parsed->is_object()) return std::nullopt;
  const auto& fields = parsed->get_object();
  const auto field = [&fields](std::string_view name) {
    const auto* const found = fields.if_contains(name);
    return found != nullptr && found->is_string() ? std::string{found->get_string()} : std::string{};
  };
  calling_user out{field("subject"), field("via"), field("issuer")};
  if (out.subject.empty()) return std::nullopt;
  if (out.via.empty()) out.via = "local";
  if (const auto* const given = fields.if_contains("claims"); given != nullptr && given->is_object())
    out.claims = json_text(*given);
  return out;
}

std::string calling_user::text() const {
  const bool has_claims = !claims.empty() && claims != "{}";
  if (via == "local" && !has_claims && !subject.starts_with('{')) return subject;
  boost::json::object out{{"subject", json_of_text(subject)}, {"via", json_of_text(via)}};
  if (!issuer.empty()) out["issuer"] = json_of_text(issuer);
  if (auto parsed = json_value(claims); parsed && has_claims) out["claims"] = std::move(*parsed);
  return json_text(out);
}

std::string_view user_of(const envelope& message) noexcept {
  if (message.origin() != message_origin::amqp091) return {};
  const auto native = message.native();
  return {reinterpret_cast<const char*>(native.data()), native.size()};
}

envelope_source source_of_user(std::string_view user_text) noexcept {
  return {.native = std::as_bytes(std::span{user_text})};
}

bool is_token_holder(std::string_view user_text) {
  if (!user_text.starts_with('{')) return false;
  const auto user = calling_user::parse(user_text);
  return user && user->via == "token";
}

}  // namespace posthorn
