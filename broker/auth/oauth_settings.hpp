// The settings of logins with OAuth 2 tokens. Names and meanings follow RabbitMQ's auth_oauth2 (docs/operating/oauth.md).
//
// Threads   a plain value.
#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

struct oauth_settings {
  std::string resource_server_id{};  // the audience of tokens
  std::string issuer{};              // must equal the claim `iss`; also the base URL for discovery
  std::string jwks_uri{};            // empty: discovered, unless there are signing_keys
  std::string ca_file{};             // empty: the system's CAs
  std::map<std::string, std::string> signing_keys{};  // key id -> file with a public key, certificate or JWK
  std::string default_key{};                          // the key id for tokens that name none
  std::vector<std::string> algorithms{};              // empty: all that are supported
  bool verify_aud = true;
  std::optional<std::string> scope_prefix{};                    // nullopt: resource_server_id and a dot
  std::vector<std::string> additional_scopes_key{};             // claims; a dot descends into an object
  std::map<std::string, std::string> scope_aliases{};           // alias -> scopes, separated by spaces
  std::vector<std::string> preferred_username_claims{};         // tried before `sub` and `client_id`
  std::chrono::milliseconds timeout = std::chrono::seconds{5};  // for each request to the provider
  std::chrono::milliseconds jwks_refresh_interval = std::chrono::minutes{5};

  friend bool operator==(const oauth_settings&, const oauth_settings&) = default;
};

}  // namespace posthorn
