// The back end that logs clients in with OAuth 2 access tokens (docs/operating/oauth.md).
//
// Threads   one thread checks tokens, and another fetches the provider's keys. A slow provider therefore delays only the
//           tokens whose key is not cached.
#pragma once

#include "broker/auth/auth_backend.hpp"
#include "broker/auth/oauth_settings.hpp"

#include <cstddef>
#include <memory>

namespace posthorn {

// Beyond these limits, a login gets `unavailable` at once.
inline constexpr std::size_t tokens_unchecked_max = 4096;
inline constexpr std::size_t tokens_awaiting_key_max = 1024;

// Also reads the files that the settings name, but does not contact the provider.
[[nodiscard]] result<void> check_oauth_settings(const oauth_settings& settings);

// Fails only for invalid settings, and never waits for the provider.
[[nodiscard]] result<std::unique_ptr<auth_backend>> make_oauth_backend(const oauth_settings& settings,
                                                                       auth_log log);

}  // namespace posthorn
