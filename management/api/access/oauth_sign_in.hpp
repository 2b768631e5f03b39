// The dashboard's single sign-on: OAuth 2's authorization code flow with PKCE (RFC 6749, RFC 7636).
//
//   GET /api/oauth/login?return=PATH     redirects to the provider
//   GET /api/oauth/callback?code&state   exchanges the code, logs in with the token, and redirects to PATH
//
// The token never reaches the browser. Between the two requests, a cookie that is named after the state holds the
// code verifier and PATH. So only the browser that began a sign-in can finish it, and it may do so on any node.
//
// Threads   called on the HTTP server's threads, several at a time.
#pragma once

#include "management/api/core/call.hpp"

#include <string>
#include <string_view>

namespace posthorn::http {

inline constexpr std::string_view oauth_callback_path = "/api/oauth/callback";

void begin_oauth_sign_in(const call& asked, const responder& answer);
void finish_oauth_sign_in(const call& asked, const responder& answer);

// Returns `wanted` if it is the path and query of a page of the dashboard, and "/" otherwise.
[[nodiscard]] std::string safe_return_path(std::string_view wanted);
// The method S256.
[[nodiscard]] std::string code_challenge_of(std::string_view verifier);
// Reads a response of the token endpoint. An error contains no token.
[[nodiscard]] result<std::string> access_token_in(unsigned status, std::string_view body);

}  // namespace posthorn::http
