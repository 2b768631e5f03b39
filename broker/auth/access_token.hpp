// Decides whether a JWT is a valid access token for this broker, and whom it logs in
// (docs/operating/oauth.md).
//
// The claims are parsed only after the signature is verified. The header only selects among the given keys: its members
// jwk, jku, x5c and x5u are never read. No error contains the token.
//
// Threads   pure functions.
#pragma once

#include "access/identity.hpp"
#include "broker/auth/oauth_settings.hpp"
#include "broker/auth/signing_key.hpp"

#include <chrono>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// How far the provider's clock may be ahead of the node's. `exp` has no leeway.
inline constexpr std::chrono::seconds token_clock_skew_max{60};

struct token_check {
  result<identity_ptr> who;
  bool is_key_unknown = false;          // a newer key set might verify the token
  std::vector<std::string> warnings{};  // about its scopes
};

[[nodiscard]] token_check check_token(std::string_view token, std::span<const signing_key> keys,
                                      const oauth_settings& settings, std::chrono::sys_seconds now);

// The part of `check_token` that follows the signature.
[[nodiscard]] token_check check_claims(std::string_view payload, const oauth_settings& settings,
                                       std::chrono::sys_seconds now);

}  // namespace posthorn
