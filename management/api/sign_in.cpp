#include "management/api/sign_in.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/api/handlers.hpp"
#include "management/api/json_answer.hpp"
#include "management/api/login.hpp"
#include "management/views/json_body.hpp"
#include "net/http/authorization.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::int64_t renewal_interval = 60'000;

// Cookies do not know ports: nodes on one machine would sign each other out.
std::string cookie_name(const request& asked) {
  const auto colon = asked.host.rfind(':');
  const bool has_port = colon != std::string::npos && asked.host.find(']', colon) == std::string::npos;
  std::string port = has_port ? asked.host.substr(colon + 1) : asked.is_encrypted ? "443" : "80";
  const bool is_number =
      !port.empty() && std::all_of(port.begin(), port.end(), [](char c) { return c >= '0' && c <= '9'; });
  return "posthorn_" + (is_number ? port : "80");
}

// "a=1; b=2"; the first of the name counts.
std::string_view cookie_of(std::string_view all, std::string_view name) {
  while (!all.empty()) {
    const auto end = std::min(all.find(';'), all.size());
    auto one = all.substr(0, end);
    all.remove_prefix(std::min(end + 1, all.size()));
    while (one.starts_with(' ')) one.remove_prefix(1);
    if (one.size() > name.size() && one.starts_with(name) && one[name.size()] == '=')
      return one.substr(name.size() + 1);
  }
  return {};
}

// Behind a proxy that ends TLS, only the proxy's header or the page's origin shows that the browser uses HTTPS.
bool is_https(const request& asked) {
  return asked.is_encrypted || asked.is_forwarded_https || asked.origin.starts_with("https://");
}

void set_cookie(response& to, const request& asked, const std::string& value, std::int64_t seconds,
                bool is_secure) {
  to.headers.emplace_back(
      "Set-Cookie", cookie_name(asked) + '=' + value + "; Path=/; Max-Age=" + std::to_string(seconds) +
                        "; HttpOnly; SameSite=Strict" + (is_secure || is_https(asked) ? "; Secure" : ""));
}

void give_pass(response& to, const request& asked, const session_token& pass, const std::string& key) {
  set_cookie(to, asked, sealed(pass, key), session_token::age_max.count() / 1000, pass.is_secure);
}

response answer_about(const user& who, const session_token& pass) {
  json::object out;
  out["name"] = text_of(who.name);
  out["tags"] = list_of(who.tags);
  out["signed_in_at"] = pass.signed_in_at;
  out["ends_at"] = pass.signed_in_at + session_token::age_max.count();
  return json_response(out);
}

// Before one tries, the page says whether guest may come in from here.
response nobody_is_signed_in(const request& asked) {
  json::object out;
  out["error"] = "Unauthorized";
  out["reason"] = "not signed in";
  out["is_local"] = is_loopback(asked.remote);
  return json_response(out, 401);
}

void answer_sign_in(administration& node, const request& asked, const std::string& name,
                    const responder& answer) {
  const auto access = node.access();
  const auto who = access ? access->users().find(name) : nullptr;
  if (!who) return answer(error_response(401, "wrong user or password"));
  if (!who->may_manage()) {
    return answer(error_response(
        403, "the user " + one_line(name) + " has no management tag: give it at least the tag management"));
  }
  const auto now = date_now();
  session_token pass{name, now, now, access->passes().epoch(), is_https(asked)};
  // A pass of the same millisecond may have been signed out.
  while (!access->passes().is_good(pass)) ++pass.signed_in_at;
  auto told = answer_about(*who, pass);
  give_pass(told, asked, pass, access->passes().key());
  node.keep("signed_in", "dashboard", "user " + in_quotes(name) + " from " + asked.remote.to_string(), name);
  answer(std::move(told));
}

}  // namespace

std::int64_t date_now() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(
             std::chrono::system_clock::now().time_since_epoch())
      .count();
}

std::optional<session_token> pass_of(const access_registry* access, const request& asked) {
  if (asked.cookie.empty() || access == nullptr || access->passes().key().empty()) return std::nullopt;
  auto pass = unsealed(cookie_of(asked.cookie, cookie_name(asked)), access->passes().key());
  if (!pass || pass->is_over(date_now()) || !access->passes().is_good(*pass)) return std::nullopt;
  if (!access->users().find(pass->user)) return std::nullopt;
  return pass;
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
                   responder answer) {
  const auto now = date_now();
  if (now - pass.renewed_at < renewal_interval) return answer;
  auto next = pass;
  next.renewed_at = now;
  return [answer = std::move(answer), next = std::move(next), key = access->passes().key(),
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
  auto* const node = &asked.node.administration;
  const http::request head{.remote = request.remote,
                           .host = request.host,
                           .is_encrypted = request.is_encrypted,
                           .is_forwarded_https = is_https(request)};
  log_in(asked.node.broker, claim{*name, *password}, request,
         [node, head, name = *name,
          answer = audited(*node, *name, request, answer)](std::optional<response> refused) {
           if (refused) {
             std::erase_if(refused->headers, [](const auto& h) { return h.first == "WWW-Authenticate"; });
             return answer(std::move(*refused));
           }
           const auto access = node->access();
           if (access && !access->passes().key().empty()) return answer_sign_in(*node, head, name, answer);
           node->change(begin_passes{new_pass_key()}, [node, head, name, answer](const auto& done) {
             if (!done) return answer(error_response(done.error()));
             answer_sign_in(*node, head, name, answer);
           });
         });
}

response show_sign_in(const call& asked) {
  const auto access = asked.node.administration.access();
  const auto pass = pass_of(access.get(), asked.request);
  if (!pass) {
    auto nobody = nobody_is_signed_in(asked.request);
    // A browser writes every 401 to its console, and a first visit is no error.
    if (parameter_in(asked.request.query, "optional")) nobody.status = 200;
    return nobody;
  }
  auto told = answer_about(*access->users().find(pass->user), *pass);
  auto next = *pass;
  next.renewed_at = date_now();
  give_pass(told, asked.request, next, access->passes().key());
  return told;
}

// The browser loses its cookie in any case. An error says that copies of the cookie are still valid.
void sign_out(const call& asked, const responder& answer) {
  const auto& request = asked.request;
  if (auto refused = refusal_of_page(request)) return answer(std::move(*refused));
  const auto without_cookie =
      [answer, is_secure = is_https(request),
       head = http::request{.host = request.host, .is_encrypted = request.is_encrypted}](response told) {
        set_cookie(told, head, "", 0, is_secure);
        answer(std::move(told));
      };
  const auto pass = pass_of(asked.node.administration.access().get(), request);
  if (!pass) return without_cookie(done());
  asked.node.administration.change(end_passes{pass->user, pass->signed_in_at, date_now()},
                                   [without_cookie](const result<access_answer>& ended) {
                                     without_cookie(ended ? done() : error_response(ended.error()));
                                   });
}

void sign_out_everywhere(const call& asked, const responder& answer) {
  change(asked, end_passes{asked["user"]}, answer);
}

}  // namespace posthorn::http
