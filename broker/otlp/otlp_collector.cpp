#include "broker/otlp/otlp_collector.hpp"

#include "base/letter_case.hpp"
#include "base/url.hpp"
#include "net/http_client.hpp"

#include <boost/asio/ssl/context.hpp>

#include <algorithm>

namespace posthorn {

namespace {

bool is_visible_ascii(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c > ' ' && c < '\x7f'; });
}

// A name that is not valid may be a misplaced secret, so the error gives only its position.
result<void> check_otlp_header(std::string_view name, std::string_view value, std::size_t position) {
  const auto wrong = [position](const std::string& what) {
    return refused("OTLP header " + std::to_string(position) + " " + what);
  };
  if (name.empty() || !is_visible_ascii(name) || name.find_first_of("\"(),/:;<=>?@[\\]{}") != name.npos)
    return wrong("has an invalid name: use letters, digits and '-'");
  if (std::any_of(value.begin(), value.end(), [](char c) { return (c < ' ' && c != '\t') || c > '~'; }))
    return wrong("has an invalid value: use printable ASCII characters");
  for (const std::string_view own :
       {"Host", "Connection", "Content-Type", "Content-Length", "Content-Encoding", "Transfer-Encoding"}) {
    if (http::is_same(name, own)) return wrong("is " + std::string{own} + ", which the node sets: remove it");
  }
  return {};
}

export_outcome otlp_failure(const net::http_failure& failure) {
  using cause = net::http_failure::cause;
  using verdict = export_outcome::verdict;
  if (failure.certificate_verdict != X509_V_OK) {
    return {verdict::retry, std::string{"its certificate is not accepted ("} +
                                X509_verify_cert_error_string(failure.certificate_verdict) +
                                "): check otlp.ca_file and the host in otlp.endpoint"};
  }
  switch (failure.what) {
    case cause::deadline: return {verdict::retry, "it does not respond in time"};
    case cause::closed: return {verdict::retry, "it closes the connection without a response"};
    case cause::too_large: return {verdict::rejected, "its response is too large"};
    case cause::malformed:
      return {verdict::rejected, "its response is not HTTP/1.1: use the port for OTLP/HTTP, usually 4318"};
    case cause::network:
    case cause::tls: break;
  }
  return {verdict::retry, failure.code.message()};
}

}  // namespace

result<otlp_collector> otlp_collector::of(const otlp_settings& settings) {
  const auto scheme = url_scheme(settings.endpoint).value_or("");
  const bool is_tls = scheme == "https";
  const auto url = parse_url(settings.endpoint);
  const auto port = url ? url->port_or(is_tls ? 443 : 80) : 0;
  if ((!is_tls && scheme != "http") || port == 0 || url->host.empty() ||
      !is_visible_ascii(settings.endpoint) || url->host.find_first_of("?#[]") != std::string::npos)
    return refused("otlp.endpoint is not an http or https URL, such as http://localhost:4318");
  if (url->user) return refused("otlp.endpoint contains a user: send credentials in an Authorization header");
  if (!is_tls && !settings.ca_file.empty())
    return refused("otlp.ca_file is set, but otlp.endpoint does not use https: change one of them");
  otlp_collector out;
  out.host_ = url->host;
  out.port_ = std::to_string(port);
  const auto host = out.host_.find(':') == std::string::npos ? out.host_ : '[' + out.host_ + ']';
  out.address_ = host + ':' + out.port_;
  out.path_ = url->path.size() > 1 ? url->path : "/v1/traces";
  out.timeout_ = settings.timeout;
  for (const auto& [name, value] : settings.headers) {
    if (auto checked = check_otlp_header(name, value, out.headers_.size() + 1); !checked)
      return checked.error();
    out.headers_.emplace_back(name, value);
  }
  out.headers_.emplace(out.headers_.begin(), "Host", url->port ? out.address_ : host);
  out.headers_.emplace_back("Content-Type", "application/json");
  if (is_tls) {
    out.tls_ = net::https_context(settings.ca_file);
    if (!out.tls_)
      return refused("otlp.ca_file: cannot read a CA certificate in PEM from " + settings.ca_file);
  }
  return out;
}

export_outcome otlp_collector::post(const std::string& body,
                                    const std::function<bool()>& is_cancelled) const {
  constexpr std::size_t response_size_max = std::size_t{256} << 10U;
  net::http_client client{timeout_, is_cancelled};
  if (const auto connected = client.connect(host_, port_); !connected) return otlp_failure(connected.error());
  if (tls_) {
    if (const auto started = client.start_tls(*tls_, host_); !started) return otlp_failure(started.error());
  }
  const auto response = client.send({.method = "POST",
                                     .target = path_,
                                     .headers = headers_,
                                     .body = body,
                                     .response_size_max = response_size_max,
                                     .allows_truncated_tls = true});
  if (!response) return otlp_failure(response.error());
  std::string_view retry_after;
  for (const auto& [name, value] : response->headers) {
    if (name == "retry-after") retry_after = value;
  }
  return otlp_outcome(response->status, retry_after, response->body);
}

result<void> check_otlp_settings(const otlp_settings& settings) {
  if (settings.endpoint.empty()) {
    if (settings.headers.empty() && settings.ca_file.empty()) return {};
    return refused("OTLP headers and otlp.ca_file need otlp.endpoint: set it to the collector's URL");
  }
  const auto is_usable = [](std::chrono::milliseconds time) {
    return time.count() > 0 && time <= std::chrono::hours{1};
  };
  if (settings.service_name.empty()) return refused("otlp.service_name must not be empty");
  if (!is_usable(settings.interval)) return refused("otlp.interval must be from 1 ms to 1 h");
  if (!is_usable(settings.timeout)) return refused("otlp.timeout must be from 1 ms to 1 h");
  if (settings.queue_max == 0) return refused("otlp.queue_max must be at least 1");
  if (const auto collector = otlp_collector::of(settings); !collector) return collector.error();
  return {};
}

}  // namespace posthorn
