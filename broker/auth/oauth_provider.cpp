#include "broker/auth/oauth_provider.hpp"

#include "base/readable_text.hpp"
#include "base/url.hpp"
#include "broker/auth/jose_json.hpp"
#include "net/network.hpp"

#include <openssl/x509.h>

#include <algorithm>

namespace posthorn {

namespace {

struct provider_address {
  bool is_tls = false;
  std::string host, port, host_header, target;
};

result<provider_address> provider_address_of(std::string_view text) {
  constexpr std::size_t url_size_max = 2048;
  const auto scheme = url_scheme(text).value_or("");
  const bool is_tls = scheme == "https";
  const auto url = parse_url(text);
  const auto port = url ? url->port_or(is_tls ? 443 : 80) : 0;
  const auto is_allowed = [](char c) { return c > ' ' && c < '\x7f' && c != '#' && c != '\\'; };
  if ((!is_tls && scheme != "http") || port == 0 || text.size() > url_size_max || url->host.empty() ||
      url->host.find_first_of("?[]") != std::string::npos ||
      !std::all_of(text.begin(), text.end(), is_allowed))
    return refused("is not an https URL, such as https://login.example.com/realms/main");
  if (url->user) return refused("contains a user name: remove it");
  const auto address = amqp091::parse_ip_address(url->host);
  if (!is_tls && !(address ? address->is_loopback() : url->host == "localhost"))
    return refused("uses http, which is allowed only for localhost: use https");
  auto header = url->host.find(':') == std::string::npos ? url->host : '[' + url->host + ']';
  if (url->port) header += ':' + *url->port;
  return provider_address{is_tls, url->host, std::to_string(port), header,
                          url->path.empty() ? "/" : url->path};
}

std::string provider_failure_text(const net::http_failure& failure) {
  using cause = net::http_failure::cause;
  if (failure.certificate_verdict != X509_V_OK) {
    return std::string{"has a certificate that is not accepted ("} +
           X509_verify_cert_error_string(failure.certificate_verdict) + "): check auth.oauth2.ca_file";
  }
  if (failure.what == cause::deadline) return "does not respond in time";
  if (failure.what == cause::closed) return "closes the connection without a response";
  if (failure.what == cause::too_large) return "sends more than 1 MiB";
  if (failure.what == cause::malformed) return "does not respond with HTTP/1.1";
  return "cannot be reached: " + failure.code.message();
}

// The query is left out, because it may contain a secret.
error provider_error(const std::string& url, const std::string& what) {
  return {errc::unreachable, url.substr(0, url.find('?')) + ' ' + what};
}

}  // namespace

result<void> check_provider_url(std::string_view url) {
  if (const auto address = provider_address_of(url); !address) return address.error();
  return {};
}

result<provider_endpoints> parse_discovery(std::string_view document, std::string_view issuer) {
  const auto fields = jose::parse_object(document);
  if (!fields) return refused("the discovery document is not a JSON object");
  if (const auto named = jose::string_at(*fields, "issuer"); named != issuer) {
    return refused("the discovery document names the issuer " + jose::for_log(named) +
                   ", but the configured one is " + in_quotes(issuer) + ": they must be identical");
  }
  provider_endpoints out;
  for (const auto& [name, url] : {std::pair{"jwks_uri", &out.jwks_uri},
                                  std::pair{"authorization_endpoint", &out.authorization_endpoint},
                                  std::pair{"token_endpoint", &out.token_endpoint},
                                  std::pair{"end_session_endpoint", &out.end_session_endpoint}}) {
    *url = jose::string_at(*fields, name);
    // Kubernetes issuers put a URN in place of an endpoint that they do not have.
    if (url->starts_with("urn:")) url->clear();
    if (url->empty()) continue;
    const auto subject = std::string{name} + " in the discovery document ";
    const auto address = provider_address_of(*url);
    if (!address) return refused(subject + address.error().text);
    // A remote provider must not direct the node to a plain port on the node's own machine.
    if (!address->is_tls && issuer.starts_with("https:")) return refused(subject + "does not use https");
  }
  return out;
}

result<oauth_provider> oauth_provider::make(const std::string& ca_file, std::chrono::milliseconds timeout,
                                            std::function<bool()> is_cancelled) {
  oauth_provider out;
  out.tls_ = net::https_context(ca_file);
  if (!out.tls_) return refused("auth.oauth2.ca_file: cannot read a CA certificate in PEM from " + ca_file);
  out.timeout_ = timeout;
  out.is_cancelled_ = std::move(is_cancelled);
  return out;
}

result<net::http_response> oauth_provider::send(const std::string& url, net::http_request request) const {
  const auto address = provider_address_of(url);
  if (!address) return refused("the provider's URL " + address.error().text);
  request.target = address->target;
  request.headers.emplace(request.headers.begin(), "Host", address->host_header);
  request.headers.emplace_back("Accept", "application/json");
  request.headers.emplace_back("User-Agent", "posthorn");
  request.response_size_max = response_size_max;
  request.allows_truncated_tls = true;  // A truncated JSON object does not parse.
  try {
    net::http_client client{timeout_, is_cancelled_};
    auto ready = client.connect(address->host, address->port);
    if (ready && address->is_tls) ready = client.start_tls(*tls_, address->host);
    if (!ready) return provider_error(url, provider_failure_text(ready.error()));
    auto response = client.send(request);
    if (!response) return provider_error(url, provider_failure_text(response.error()));
    return std::move(*response);
  } catch (const boost::system::system_error& failure) {
    return provider_error(url, provider_failure_text({.code = failure.code()}));
  }
}

result<std::string> oauth_provider::get(const std::string& url) const {
  auto response = send(url, {.method = "GET", .target = {}});
  if (!response) return response.error();
  if (response->status != 200)
    return provider_error(url, "responds with status " + std::to_string(response->status));
  return std::move(response->body);
}

result<provider_endpoints> oauth_provider::discover(const std::string& issuer) const {
  const auto document = get(issuer + (issuer.ends_with('/') ? "" : "/") + ".well-known/openid-configuration");
  if (!document) return document.error();
  return parse_discovery(*document, issuer);
}

}  // namespace posthorn
