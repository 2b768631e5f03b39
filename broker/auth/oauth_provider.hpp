// Requests to an OAuth 2 provider: OpenID Connect discovery, and any of its endpoints.
//
// Threads   immutable. Every request blocks, so never make one on an actor's or I/O thread.
// Limits    HTTPS with a verified certificate, or HTTP to a loopback address. Redirects are not followed.
#pragma once

#include "base/result.hpp"
#include "net/http_client.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

// Each URL has passed `check_provider_url`, or is empty if the provider does not have that endpoint.
struct provider_endpoints {
  std::string jwks_uri, authorization_endpoint, token_endpoint, end_session_endpoint;
};

// The error continues a sentence that begins with the name of the URL: "is not an https URL".
[[nodiscard]] result<void> check_provider_url(std::string_view url);
// Rejects a discovery document of another issuer.
[[nodiscard]] result<provider_endpoints> parse_discovery(std::string_view document, std::string_view issuer);

class oauth_provider {
public:
  static constexpr std::size_t response_size_max = std::size_t{1} << 20U;

  // An empty `ca_file` selects the system's CAs. `is_cancelled` is polled during each request.
  [[nodiscard]] static result<oauth_provider> make(const std::string& ca_file,
                                                   std::chrono::milliseconds timeout,
                                                   std::function<bool()> is_cancelled);

  // Sets the request's target, Host, Accept and size limit. A response with any status is a success.
  [[nodiscard]] result<net::http_response> send(const std::string& url, net::http_request request) const;
  // Returns the body of a response with status 200.
  [[nodiscard]] result<std::string> get(const std::string& url) const;
  [[nodiscard]] result<provider_endpoints> discover(const std::string& issuer) const;

private:
  oauth_provider() = default;

  std::shared_ptr<boost::asio::ssl::context> tls_;
  std::chrono::milliseconds timeout_{};
  std::function<bool()> is_cancelled_;
};

}  // namespace posthorn
