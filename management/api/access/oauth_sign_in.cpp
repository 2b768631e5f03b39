#include "management/api/access/oauth_sign_in.hpp"

#include "base/answer_field.hpp"
#include "base/base64.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/api/access/oauth_client.hpp"
#include "management/api/access/sign_in.hpp"
#include "management/api/core/cookies.hpp"
#include "management/api/core/pages.hpp"
#include "net/http/query.hpp"

#include <sodium.h>

#include <algorithm>
#include <array>
#include <utility>

namespace posthorn::http {
namespace {

// 32 random bytes in Base64: a state or a code verifier.
constexpr std::size_t oauth_nonce_size = 43;

std::string new_oauth_nonce() {
  expects(sodium_init() >= 0, "libsodium can be started");
  std::array<char, 32> bytes{};
  randombytes_buf(bytes.data(), bytes.size());
  return base64_of({bytes.data(), bytes.size()}, base64_form::url_safe);
}

struct oauth_attempt {
  request browser;
  std::string redirect_url;
  std::string state{}, verifier{};  // empty if this browser began no such attempt
  std::string return_path = "/";
};

cookie_spec attempt_cookie(const std::string& state) {
  return {.suffix = '_' + state,
          .path = oauth_callback_path,
          .lifetime = std::chrono::minutes{15},
          .is_lax = true};
}

// A forged Host header gains nothing, because a provider redirects only to the URLs that are registered there.
oauth_attempt blank_attempt(const call& asked) {
  oauth_attempt out{browser_of(asked.request), asked.node.oauth->settings().redirect_url};
  if (out.redirect_url.empty()) {
    out.redirect_url = is_https(asked.request) ? "https://" : "http://";
    out.redirect_url.append(asked.request.host).append(oauth_callback_path);
  }
  if (out.redirect_url.starts_with("https://")) out.browser.is_forwarded_https = true;
  return out;
}

oauth_attempt resumed_attempt(const call& asked) {
  auto out = blank_attempt(asked);
  const auto state = parameter_in(asked.request.query, "state").value_or("");
  if (state.size() != oauth_nonce_size || !octets_of_base64(state, base64_form::url_safe)) return out;
  const auto kept =
      octets_of_base64(read_cookie(asked.request, attempt_cookie(state)), base64_form::url_safe);
  if (!kept || kept->size() <= oauth_nonce_size) return out;
  out.state = state;
  out.verifier = kept->substr(0, oauth_nonce_size);
  out.return_path = safe_return_path(kept->substr(oauth_nonce_size));
  return out;
}

std::string form_encoded(const query_parameters& fields) {
  std::string out;
  for (const auto& [name, value] : fields)
    out.append(out.empty() ? "" : "&")
        .append(percent_encoded(name))
        .append("=")
        .append(percent_encoded(value));
  return out;
}

std::string authorization_query(const call& asked, const oauth_attempt& attempt) {
  const auto& settings = asked.node.oauth->settings();
  query_parameters fields{{"response_type", "code"},
                          {"client_id", settings.client_id},
                          {"redirect_uri", attempt.redirect_url},
                          {"scope", settings.scopes},
                          {"state", attempt.state},
                          {"code_challenge", code_challenge_of(attempt.verifier)},
                          {"code_challenge_method", "S256"}};
  if (const auto more = parse_query(settings.authorization_params))
    fields.insert(fields.end(), more->begin(), more->end());
  if (parameter_in(asked.request.query, "prompt") == "login" &&
      !parameter_in(settings.authorization_params, "prompt"))
    fields.emplace_back("prompt", "login");
  return form_encoded(fields);
}

response redirect_to(const std::string& location) {
  return {303, {}, {}, {{"Location", location}, {"Referrer-Policy", "no-referrer"}}};
}

// Returns a function that takes the outcome of the attempt, and sends the browser back to its page with it.
responder back_to_page(const oauth_attempt& attempt, const responder& answer) {
  return [attempt, answer](const response& outcome) {
    auto told = redirect_to(attempt.return_path);
    if (outcome.status == 200) {
      told.headers.insert(told.headers.end(), outcome.headers.begin(), outcome.headers.end());
    } else if (const auto body = json_value(outcome.body)) {
      leave_sign_in_error(told, attempt.browser, text_at(*body, "reason"));
    }
    if (!attempt.state.empty()) set_cookie(told, attempt.browser, attempt_cookie(attempt.state), "");
    answer(std::move(told));
  };
}

error refusal_by_provider(const std::string& code, const std::string& description) {
  constexpr std::size_t size_max = 300;
  const auto said = description.empty() ? code : description + " (" + code + ')';
  return refused("the identity provider refused: " + one_line(cut_between_characters(said, size_max)));
}

result<std::string> authorization_code_in(std::string query) {
  if (auto code = parameter_in(query, "code")) return std::move(*code);
  std::replace(query.begin(), query.end(), '+', ' ');
  return refusal_by_provider(parameter_in(query, "error").value_or("it sent no code"),
                             parameter_in(query, "error_description").value_or(""));
}

void sign_in_with_token(const node_parts& node, const request& browser, const std::string& token,
                        const responder& answer) {
  // The audit log shows it like a sign-in by the form.
  auto audited_as = browser;
  audited_as.method = "POST";
  audited_as.path = "/api/session";
  start_session(node, {.user = {}, .password = token, .is_bearer = true}, audited_as, answer);
}

response no_single_sign_on() {
  return error_response(404, "single sign-on is not configured: set http.oauth_client_id");
}

}  // namespace

std::string safe_return_path(std::string_view wanted) {
  constexpr std::size_t size_max = 1024;
  const auto is_plain = [](char c) { return c > ' ' && c < '\x7f' && c != '\\' && c != '#'; };
  if (wanted.size() > size_max || !wanted.starts_with('/') || wanted.starts_with("//") ||
      !std::all_of(wanted.begin(), wanted.end(), is_plain))
    return "/";
  const auto path = wanted.substr(0, wanted.find('?'));
  const auto segments = path_segments(path);
  const auto is_relative = [](const std::string& one) { return one == "." || one == ".."; };
  if (!segments || std::any_of(segments->begin(), segments->end(), is_relative)) return "/";
  return std::string{dashboard_pages::is_page(path) ? wanted : "/"};
}

std::string code_challenge_of(std::string_view verifier) {
  std::array<unsigned char, crypto_hash_sha256_BYTES> digest{};
  crypto_hash_sha256(digest.data(), reinterpret_cast<const unsigned char*>(verifier.data()), verifier.size());
  return base64_of({reinterpret_cast<const char*>(digest.data()), digest.size()}, base64_form::url_safe);
}

result<std::string> access_token_in(unsigned status, std::string_view body) {
  const auto fields = json_value(body);
  if (fields && !text_at(*fields, "error").empty())
    return refusal_by_provider(text_at(*fields, "error"), text_at(*fields, "error_description"));
  auto token = fields && status == 200 ? text_at(*fields, "access_token") : std::string{};
  if (token.empty())
    return refused("the identity provider sent no access token (status " + std::to_string(status) + ')');
  if (std::count(token.begin(), token.end(), '.') != 2) {
    return refused(
        "the identity provider's access token is not a signed JWT: ask for this node's audience in "
        "http.oauth_scopes or http.oauth_authorization_params");
  }
  return token;
}

void begin_oauth_sign_in(const call& asked, const responder& answer) {
  if (asked.node.oauth == nullptr) return answer(no_single_sign_on());
  auto attempt = blank_attempt(asked);
  attempt.state = new_oauth_nonce();
  attempt.verifier = new_oauth_nonce();
  attempt.return_path = safe_return_path(parameter_in(asked.request.query, "return").value_or("/"));
  asked.node.oauth->find_authorization_endpoint(
      [attempt, query = authorization_query(asked, attempt), answer](const result<std::string>& endpoint) {
        if (!endpoint) return back_to_page(attempt, answer)(error_response(503, endpoint.error().text));
        auto told = redirect_to(*endpoint + (endpoint->find('?') == std::string::npos ? '?' : '&') + query);
        set_cookie(told, attempt.browser, attempt_cookie(attempt.state),
                   base64_of(attempt.verifier + attempt.return_path, base64_form::url_safe));
        answer(std::move(told));
      });
}

void finish_oauth_sign_in(const call& asked, const responder& answer) {
  if (asked.node.oauth == nullptr) return answer(no_single_sign_on());
  const auto attempt = resumed_attempt(asked);
  const auto conclude = back_to_page(attempt, answer);
  if (attempt.state.empty())
    return conclude(error_response(
        400, "it took too long, or began in another browser or at another address: try again"));
  const auto code = authorization_code_in(asked.request.query);
  if (!code) return conclude(error_response(401, code.error().text));
  asked.node.oauth->request_token(form_encoded({{"grant_type", "authorization_code"},
                                                {"code", *code},
                                                {"redirect_uri", attempt.redirect_url},
                                                {"code_verifier", attempt.verifier}}),
                                  [&node = asked.node, later = asked.later, browser = attempt.browser,
                                   conclude](const result<std::string>& token) {
                                    if (!token) return conclude(error_response(401, token.error().text));
                                    (*later)([&node, browser, text = *token, conclude] {
                                      sign_in_with_token(node, browser, text, conclude);
                                    });
                                  });
}

}  // namespace posthorn::http
