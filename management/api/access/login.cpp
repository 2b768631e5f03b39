#include "management/api/access/login.hpp"

#include "access/directory_admin.hpp"
#include "management/api/core/json_answer.hpp"
#include "net/http/authorization.hpp"

#include <utility>

namespace posthorn::http {
namespace {

std::optional<response> refusal_by_chain(const chain_verdict& told, const std::string& name, bool is_bearer,
                                         const std::string& foreign_page) {
  if (told.verdict == login::overloaded && told.is_provider_down)
    return error_response(503, "the identity provider or directory server is not available: try again later");
  if (told.verdict != login::refused || !is_bearer) return refusal_of(told.verdict, name, foreign_page);
  auto out = error_response(401, "the token is expired or not valid here: the node's log has the reason",
                            "not_authorized");
  out.headers.emplace_back("WWW-Authenticate", R"(Bearer error="invalid_token")");
  return out;
}

}  // namespace

bool is_from_this_machine(const request& asked) {
  return is_loopback(asked.remote) && !asked.is_forwarded && asked.foreign_page.empty();
}

std::optional<response> refusal_without_tls(const request& asked) {
  if (asked.needs_tls_by.empty()) return std::nullopt;
  return error_response(403, tls_required_reason(asked.needs_tls_by));
}

std::optional<response> refusal_of(login verdict, const std::string& name, const std::string& foreign_page) {
  switch (verdict) {
    case login::accepted: return std::nullopt;
    // Without the header that makes a browser open its own dialogue over a page for logging in.
    case login::loopback_only:
      return error_response(
          401,
          "the user " + name + " may log in only from localhost" +
              (foreign_page.empty() ? ", and not through a proxy: add another user with `posthorn users add`"
                                    : ", and not from a page of " + foreign_page +
                                          " unless http.allow_origins lists that origin"));
    case login::overloaded: return error_response(503, "too many password checks are pending: try again");
    case login::refused: break;
  }
  return error_response(401, "wrong user or password", "not_authorized");
}

std::optional<claim> claim_of(const request& asked) {
  if (asked.is_of_directory_admin) return claim{std::string{directory_admin_name}};
  if (asked.authorization.empty() && !asked.certified_user.empty()) return claim{asked.certified_user};
  auto given = parse_basic_authorization(asked.authorization);
  if (!given) return std::nullopt;
  return claim{std::move(given->user), std::move(given->password)};
}

login_origin login_origin_of(const request& asked) {
  namespace ip = boost::asio::ip;
  const auto& from = asked.remote;
  const bool is_mapped = from.is_v6() && from.to_v6().is_v4_mapped();
  return {is_mapped ? ip::make_address_v4(ip::v4_mapped, from.to_v6()).to_string() : from.to_string(),
          asked.is_gone};
}

response unauthorized(std::string_view reason) {
  auto answer = error_response(401, reason);
  // Clients such as Nagios' checks keep their password under RabbitMQ's realm.
  answer.headers.emplace_back("WWW-Authenticate", "Basic realm=\"RabbitMQ Management\"");
  return answer;
}

void log_in(const broker_view& broker, const claim& who, const request& asked,
            std::function<void(std::optional<response>)> answer) {
  if (const auto reason = broker.unhealthy_reason()) return answer(error_response(503, *reason));
  if (asked.is_of_directory_admin && !who.password) return answer(std::nullopt);
  const bool is_local = is_from_this_machine(asked);
  auto tell = [&broker, answer = std::move(answer), name = who.user, from = asked.remote,
               page = asked.foreign_page](login verdict) {
    if (verdict == login::refused || verdict == login::loopback_only)
      broker.note_refused_login(name, from.to_string());
    answer(refusal_of(verdict, name, page));
  };
  if (!who.password) return tell(broker.check_certified(who.user, is_local));
  broker.check_login(who.user, *who.password, is_local, std::move(tell), login_origin_of(asked));
}

void authenticate(const broker_view& broker, const claim& who, const request& asked, login_answer answer) {
  const caller claimed{who.user, who.external};
  if (auto refused = refusal_without_tls(asked)) {
    broker.note_refused_login(who.user, asked.remote.to_string());
    return answer(claimed, std::move(refused));
  }
  const bool needs_chain =
      !who.is_session && (who.password || !asked.is_of_directory_admin) && broker.has_external_logins();
  if (!needs_chain && uses_registry(who.external.get())) {
    return log_in(broker, who, asked, [claimed, answer = std::move(answer)](std::optional<response> refusal) {
      answer(claimed, std::move(refusal));
    });
  }
  if (const auto reason = broker.unhealthy_reason()) return answer(claimed, error_response(503, *reason));
  if (who.is_session) return answer(claimed, std::nullopt);
  const auto on_verdict = [claimed, is_bearer = who.is_bearer, page = asked.foreign_page,
                           answer = std::move(answer)](const chain_verdict& told) {
    answer(told.external ? caller{told.external->name(), told.external} : claimed,
           refusal_by_chain(told, claimed.name, is_bearer, page));
  };
  broker.check_in_chain(who.user, who.password, is_from_this_machine(asked), on_verdict,
                        login_origin_of(asked));
}

boost::json::object caller_as_json(const user& who, const identity* external) {
  boost::json::object out{
      {"name", text_of(who.name)}, {"tags", list_of(who.tags)}, {"is_internal_user", external == nullptr}};
  if (external != nullptr) out["auth_backend"] = text_of(external->spec().backend);
  return out;
}

}  // namespace posthorn::http
