#include "client/worker_login.hpp"

#include "access/token_shape.hpp"
#include "base/exception_text.hpp"
#include "base/letter_case.hpp"
#include "base/secret_file.hpp"
#include "base/url.hpp"
#include "client/client_tls.hpp"

#include <boost/json/value.hpp>
#include <cstdlib>
#include <random>
#include <sstream>

namespace posthorn::workers {

namespace {

std::string text_or(const std::string& given, const std::string& otherwise) {
  return given.empty() ? otherwise : given;
}

std::string environment_text(const std::string& name) {
  const char* const value = std::getenv(name.c_str());  // NOLINT(concurrency-mt-unsafe)
  return value == nullptr ? "" : value;
}

result<std::string> environment_secret(const std::string& name) {
  const auto path = environment_text(name + "_FILE");
  if (auto direct = environment_text(name); !direct.empty() || path.empty()) return direct;
  const auto read = read_secret_file(path);
  if (!read) return with_context(name + "_FILE: ", read.error());
  return std::string{read->reveal()};
}

// A comma or a slash in a password ends the address early, so the start of the password would become a host or a port.
bool has_split_password(std::string_view text, bool is_first) {
  const auto scheme = url_scheme(text);
  if (scheme) text.remove_prefix(scheme->size() + std::string_view{"://"}.size());
  return text.find('@', scheme || is_first ? text.find('/') : 0) != std::string_view::npos;
}

result<node_url> parse_node_url(std::string_view text, bool is_first) {
  const auto scheme = url_scheme(text).value_or("ws");
  const bool is_tls = scheme == "wss" || scheme == "https";
  const auto url = parse_url(text);
  const auto is_visible = [](unsigned char c) { return c > ' '; };
  if (!url || (!is_tls && scheme != "ws" && scheme != "http") || url->host.empty() || url->port_or(1) == 0 ||
      !std::ranges::all_of(url->host + url->path, is_visible) || has_split_password(text, is_first)) {
    // A comma in a password splits the URL, so no part of it is safe to show.
    return refused(
        "the URL of a node is invalid: use ws://HOST:PORT or wss://HOST:PORT, with commas between several; "
        "percent-encode a ',' or '/' in a password");
  }
  return node_url{is_tls,
                  url->host,
                  url->port.value_or(is_tls ? "443" : "80"),
                  url->path.size() > 1 ? url->path : "/ws",
                  url->user.value_or(""),
                  url->password};
}

struct login_fields {
  boost::json::object fields{};
  std::string rotating_token{};
};

login_fields token_login(const std::string& token, bool rotates) {
  return {boost::json::object{{"token", token}}, rotates ? token : ""};
}

result<login_fields> credentials_for(const worker_settings& settings, const node_url& url) {
  try {
    if (settings.token) {
      const auto token = settings.token();
      if (token.empty()) return refused("the token function has returned an empty string");
      return token_login(token, /*rotates=*/true);
    }
  } catch (...) {
    return overloaded("cannot get a token: " + current_exception_text());
  }
  auto user = text_or(settings.user, url.user);
  result<std::string> password = text_or(settings.password, url.password);
  if (user.empty() && password->empty()) {
    const auto token = environment_secret("POSTHORN_TOKEN");
    if (!token) return token.error();
    if (!token->empty()) return token_login(*token, environment_text("POSTHORN_TOKEN").empty());
  }
  user = text_or(user, environment_text("POSTHORN_USER"));
  const bool is_from_file = password->empty() && environment_text("POSTHORN_PASSWORD").empty();
  if (password->empty()) password = environment_secret("POSTHORN_PASSWORD");
  if (!password) return password.error();
  if (user.empty() && password->empty()) return login_fields{};
  return login_fields{
      boost::json::object{{"user", text_or(user, "guest")}, {"password", text_or(*password, "guest")}},
      is_from_file && looks_like_token(*password) ? *password : ""};
}

}  // namespace

std::string node_url::authority() const {
  return (host.find(':') == std::string::npos ? host : '[' + host + ']') + ':' + port;
}

std::string release_name_of(const worker_settings& settings) {
  return text_or(settings.release, environment_text("POSTHORN_RELEASE"));
}

result<std::vector<node_url>> node_urls_of(const worker_settings& settings) {
  const auto& tls = settings.tls;
  std::istringstream list{
      text_or(text_or(settings.url, environment_text("POSTHORN_URL")), "ws://127.0.0.1:5672")};
  std::vector<node_url> out;
  for (std::string text; std::getline(list, text, ',');) {
    auto url = parse_node_url(http::trimmed(text), /*is_first=*/out.empty());
    if (!url) return url.error();
    if (!url->is_tls && !(tls.ca.empty() && tls.certificate.empty() && tls.key.empty()))
      return refused("the setting 'tls' needs wss:// URLs");
    out.push_back(std::move(*url));
  }
  return out;
}

std::size_t first_attempt_of(const worker_settings& settings) {
  return settings.spread || environment_text("POSTHORN_SPREAD") == "1" ? std::random_device{}() : 0;
}

result<node_login> login_for(const worker_settings& settings, const node_url& url) {
  auto credentials = credentials_for(settings, url);
  if (!credentials) return credentials.error();
  node_login out{{.host = url.host, .port = url.port, .answer_time = std::chrono::seconds{5}},
                 std::move(credentials->fields),
                 std::move(credentials->rotating_token)};
  if (!url.is_tls) return out;
  auto cover = load_client_tls({text_or(settings.tls.ca, environment_text("POSTHORN_CA")),
                                text_or(settings.tls.certificate, environment_text("POSTHORN_CERTIFICATE")),
                                text_or(settings.tls.key, environment_text("POSTHORN_KEY"))});
  if (!cover) return cover.error();
  out.address.cover = std::move(*cover);
  return out;
}

result<std::string> next_token(const worker_settings& settings, const node_url& url) {
  auto credentials = credentials_for(settings, url);
  if (!credentials) return credentials.error();
  if (credentials->rotating_token.empty()) return refused("the password file no longer contains a token");
  return std::move(credentials->rotating_token);
}

}  // namespace posthorn::workers
