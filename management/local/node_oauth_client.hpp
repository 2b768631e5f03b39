// Sends the requests of the dashboard's single sign-on to the provider.
//
// Owns      four threads, which wait for the provider.
// Limits    32 requests are pending at a time; further ones are rejected.
#pragma once

#include "management/api/access/oauth_client.hpp"

#include <memory>

namespace posthorn {

// Fails only for invalid settings. It does not contact the provider.
[[nodiscard]] result<std::unique_ptr<http::oauth_client>> make_oauth_client(
    http::oauth_client_settings settings);

}  // namespace posthorn
