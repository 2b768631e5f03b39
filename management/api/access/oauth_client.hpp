// The node as a client of an OAuth 2 provider, for the dashboard's single sign-on.
//
// Threads   called on any, and never waits. Answers come on any thread, or at once.
#pragma once

#include "base/result.hpp"
#include "base/secret.hpp"

#include <chrono>
#include <functional>
#include <string>

namespace posthorn::http {

// The settings http.oauth_* (docs/operating/dashboard.md).
struct oauth_client_settings {
  std::string client_id{};
  secret client_secret{};  // empty for a public client
  std::string scopes{};
  std::string provider_url{};          // the issuer
  std::string authorization_params{};  // a query, such as "audience=posthorn"
  std::string redirect_url{};          // empty: derived from each request's Host header
  std::string ca_file{};               // empty: the system's CAs
  std::chrono::milliseconds timeout = std::chrono::seconds{5};  // for each request to the provider
};

class oauth_client {
public:
  using text_answer = std::function<void(result<std::string>)>;

  virtual ~oauth_client() = default;

  [[nodiscard]] virtual const oauth_client_settings& settings() const = 0;
  // Asks the provider each time, so that no browser is sent to a provider that is down.
  virtual void find_authorization_endpoint(text_answer answer) = 0;
  // Posts the form to the token endpoint, and answers with the access token.
  virtual void request_token(std::string form, text_answer answer) = 0;
  // Cancels the pending requests. None of them is answered after this returns.
  virtual void stop() = 0;
};

}  // namespace posthorn::http
