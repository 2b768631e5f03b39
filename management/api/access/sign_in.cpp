#include "management/api/access/sign_in.hpp"

#include "base/base64.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/api/access/login.hpp"
#include "management/api/core/cookies.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/views/json_body.hpp"
#include "net/http/authorization.hpp"
#include "net/http/compression.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::int64_t renewal_interval = 60'000;
// The node keeps no password with which it could ask a directory again, so changes there take effect by expiry.
constexpr std::chrono::milliseconds directory_session_max = std::chrono::hours{1};

cookie_spec session_cookie() {
  return {.lifetime = std::chrono::duration_cast<std::chrono::seconds>(session_token::age_max)};
}

cookie_spec error_cookie() {
  return {.suffix = "_error", .path = "/api/session", .lifetime = std::chrono::minutes{1}};
}

void give_pass(response& to, const request& asked, const session_token& pass, const std::string& key) {
  auto browser = browser_of(asked);
  if (pass.is_secure) browser.is_forwarded_https = true;
  set_cookie(to, browser, session_cookie(), sealed(pass, key));
}

std::string cookie_key(const access_registry& access, const administration* node) {
  return node == nullptr ? access.passes().key() : node->session_key(access.passes().key());
}

// The result may have expired.
std::optional<session_token> unrevoked_session(const access_registry* access, const request& asked,
                                               const administration* node) {
  if (asked.cookie.empty() || !asked.needs_tls_by.empty() || access == nullptr ||
      access->passes().key().empty())
    return std::nullopt;
  auto session = unsealed(read_cookie(asked, session_cookie()), cookie_key(*access, node));
  if (!session || !access->passes().is_good(*session)) return std::nullopt;
  return session;
}

// Maps each virtual host that the user may open to whether it may declare anything there.
json::object granted_vhosts(const access_registry& access, const identity& external) {
  auto spec = external.spec();
  std::erase_if(spec.grants,
                [](const grant& one) { return one.which != permission::configure || one.name.empty(); });
  const auto declaring = identity::make(std::move(spec));
  json::object out;
  for (const auto& entry : access.vhosts()) {
    const auto& name = entry->what.name;
    if (external.permissions_in(name)->may_open())
      out[name] = declaring && (*declaring)->permissions_in(name)->may_open();
  }
  return out;
}

response answer_about(const access_registry& access, const caller& known, const session_token& pass) {
  const auto* const external = known.external.get();
  auto out = caller_as_json(*user_of(access.users(), known.name, external), external);
  out["signed_in_at"] = pass.signed_in_at;
  out["ends_at"] = pass.ends_at();
  if (!uses_registry(external)) out["vhosts"] = granted_vhosts(access, *external);
  return json_response(out);
}

bool has_expired_token(const call& asked, const access_registry* access) {
  const auto session = unrevoked_session(access, asked.request, &asked.node.administration);
  const auto who = session ? claim_of_session(asked.node.broker, *session) : std::nullopt;
  return who && who->external && who->external->is_expired(std::chrono::system_clock::now());
}

// Tells the sign-in page what to offer, and whether guest may come in from here.
response nobody_is_signed_in(const call& asked, const access_registry* access) {
  json::object out;
  out["error"] = "Unauthorized";
  out["reason"] = "not signed in";
  out["is_local"] = is_from_this_machine(asked.request);
  if (asked.node.oauth == nullptr) return json_response(out, 401);
  const auto failure = read_cookie(asked.request, error_cookie());
  out["oauth"] =
      json::object{{"error", text_of(octets_of_base64(failure, base64_form::url_safe).value_or(""))},
                   {"is_expired", has_expired_token(asked, access)}};
  auto told = json_response(out, 401);
  if (!failure.empty()) set_cookie(told, asked.request, error_cookie(), "");
  return told;
}

session_token new_session(const session_token_registry& sessions, const caller& known, bool is_secure) {
  const auto now = date_now();
  session_token out{known.account(), now, now, sessions.epoch(), is_secure};
  // A session of the same millisecond may have been signed out.
  while (!sessions.is_good(out)) ++out.signed_in_at;
  if (!known.external) return out;
  out.packed_identity = gzipped(encode_identity(*known.external));
  out.expires_at = now + directory_session_max.count();
  // The minimum is taken in seconds, because a distant expiry would overflow in milliseconds.
  if (const auto& expiry = known.external->spec().expires_at) {
    const auto latest = (now + session_token::age_max.count()) / 1000;
    out.expires_at = 1000 * std::min<std::int64_t>(expiry->time_since_epoch().count(), latest);
  }
  return out;
}

void answer_sign_in(administration& node, const request& asked, const caller& known,
                    const responder& answer) {
  const auto access = node.access();
  const auto who = access ? user_of(access->users(), known.name, known.external.get()) : nullptr;
  if (!who) return answer(error_response(401, "wrong user or password"));
  const auto name = known.label();
  if (!who->may_manage()) {
    return answer(error_response(
        403, "the user " + one_line(name) + " has no management tag: give it at least the tag management"));
  }
  const auto pass = new_session(access->passes(), known, is_https(asked));
  const auto key = cookie_key(*access, &node);
  if (sealed(pass, key).size() > cookie_spec::size_max) {
    return answer(error_response(
        403, "the user " + one_line(name) +
                 " has too many permissions for a browser's cookies: combine them with wildcards"));
  }
  auto told = answer_about(*access, known, pass);
  give_pass(told, asked, pass, key);
  node.keep("signed_in", "dashboard", "user " + in_quotes(name) + " from " + asked.remote.to_string(), name);
  answer(std::move(told));
}

}  // namespace

std::int64_t date_now() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

std::optional<session_token> pass_of(const access_registry* access, const request& asked,
                                     const administration* node) {
  auto pass = unrevoked_session(access, asked, node);
  if (!pass || pass->is_over(date_now())) return std::nullopt;
  if (!is_external_account(pass->user) && !access->users().find(pass->user)) return std::nullopt;
  return pass;
}

std::optional<claim> claim_of_session(const broker_view& broker, const session_token& session) {
  if (session.packed_identity.empty()) {
    if (broker.has_external_logins() && !broker.has_auth_backend("internal")) return std::nullopt;
    return claim{.user = session.user, .is_session = true};
  }
  const auto external = decode_identity(gunzipped(session.packed_identity).value_or(""));
  if (!external || !broker.has_auth_backend((*external)->spec().backend)) return std::nullopt;
  return claim{.user = (*external)->name(), .is_session = true, .external = *external};
}

void start_session(const node_parts& node, const claim& who, const request& asked, const responder& answer) {
  const auto on_login = [&to = node.administration, asked, answer](const caller& known,
                                                                   std::optional<response> refused) {
    const auto logged = audited(to, known.label(), asked, answer);
    if (refused) return logged(std::move(*refused));
    const auto access = to.access();
    if (access && !access->passes().key().empty()) return answer_sign_in(to, asked, known, logged);
    to.change(begin_passes{new_pass_key()},
              [&to, browser = browser_of(asked), known, logged](const auto& begun) {
                if (!begun) return logged(error_response(begun.error()));
                answer_sign_in(to, browser, known, logged);
              });
  };
  authenticate(node.broker, who, asked, on_login);
}

void leave_sign_in_error(response& to, const request& browser, std::string_view text) {
  constexpr std::size_t size_max = 600;
  set_cookie(to, browser, error_cookie(),
             base64_of(cut_between_characters(text, size_max), base64_form::url_safe));
}

std::optional<response> refusal_of_other_site(const request& asked) {
  if (asked.origin.empty()) return std::nullopt;
  const auto scheme = asked.origin.find("://");
  if (scheme != std::string::npos && asked.origin.substr(scheme + 3) == asked.host) return std::nullopt;
  return error_response(403, "a page from " + asked.origin + " may not do this here");
}

std::optional<response> refusal_of_page(const request& asked) {
  if (asked.is_read()) return std::nullopt;
  if (auto refused = refusal_of_other_site(asked)) return refused;
  if (asked.is_from_page && !asked.origin.empty()) return std::nullopt;
  return error_response(
      403, "requests from a browser that make changes need the headers X-Posthorn: 1 and Origin");
}

responder renewing(const access_registry* access, const session_token& pass, const request& asked,
                   responder answer, const administration* node) {
  const auto now = date_now();
  if (now - pass.renewed_at < renewal_interval) return answer;
  auto next = pass;
  next.renewed_at = now;
  return [answer = std::move(answer), next = std::move(next), key = cookie_key(*access, node),
          head = request{.host = asked.host, .is_encrypted = asked.is_encrypted}](response told) {
    give_pass(told, head, next, key);
    answer(std::move(told));
  };
}

responder without_question(const request& asked, responder answer) {
  if (!asked.is_from_page) return answer;
  return [answer = std::move(answer)](response told) {
    std::erase_if(told.headers, [](const auto& header) { return header.first == "WWW-Authenticate"; });
    answer(std::move(told));
  };
}

void sign_in(const call& asked, const responder& answer) {
  const auto& request = asked.request;
  if (auto refused = refusal_of_other_site(request)) return answer(std::move(*refused));
  const auto fields = json_body(request);
  if (!fields) return answer(error_response(fields.error()));
  const auto user = text_in(*fields, "user");
  const auto name = user ? user : text_in(*fields, "username"), password = text_in(*fields, "password");
  if (!name || !password)
    return answer(error_response(400, "'user' and 'password' are required and must be strings"));
  start_session(asked.node, claim{*name, *password}, request, answer);
}

response show_sign_in(const call& asked) {
  const auto access = asked.node.administration.access();
  const auto pass = pass_of(access.get(), asked.request, &asked.node.administration);
  const auto who = pass ? claim_of_session(asked.node.broker, *pass) : std::nullopt;
  if (!pass || !who) {
    auto nobody = nobody_is_signed_in(asked, access.get());
    // A browser writes every 401 to its console, and a first visit is no error.
    if (parameter_in(asked.request.query, "optional")) nobody.status = 200;
    return nobody;
  }
  auto told = answer_about(*access, {who->user, who->external}, *pass);
  auto next = *pass;
  next.renewed_at = date_now();
  give_pass(told, asked.request, next, cookie_key(*access, &asked.node.administration));
  return told;
}

// The browser loses its cookie in any case. An error says that copies of the cookie are still valid.
void sign_out(const call& asked, const responder& answer) {
  const auto& request = asked.request;
  if (auto refused = refusal_of_page(request)) return answer(std::move(*refused));
  const auto without_cookie = [answer, browser = browser_of(request)](response told) {
    set_cookie(told, browser, session_cookie(), "");
    answer(std::move(told));
  };
  const auto pass = pass_of(asked.node.administration.access().get(), request, &asked.node.administration);
  if (!pass) return without_cookie(done());
  asked.node.administration.change(end_passes{pass->user, pass->signed_in_at, date_now()},
                                   [without_cookie](const result<access_answer>& ended) {
                                     without_cookie(ended ? done() : error_response(ended.error()));
                                   });
}

void sign_out_everywhere(const call& asked, const responder& answer) {
  const auto backend = parameter_in(asked.request.query, "backend");
  if (!backend) return change(asked, end_passes{asked["user"]}, answer);
  if (auto refused = refusal_of(who_may::administrators, asked)) return answer(std::move(*refused));
  if (!asked.node.broker.has_auth_backend(*backend))
    return answer(error_response(400, "'backend' must be one that this node uses, such as ldap or oauth2"));
  if (asked["user"].size() > access_registry::name_size_max)
    return answer(error_response(400, "the name of a user has at most 255 bytes"));
  change(asked, end_passes{external_account(asked["user"], *backend)}, answer);
}

}  // namespace posthorn::http
