// The back end that logs users in against an LDAP directory (docs/operating/ldap.md).
//
// Owns      `threads` workers with their queue, a thread that probes the servers, a watchdog, and the cache.
// Limits    An attempt at one server takes up to `timeout`. None begins later than 1.25 times `timeout` after the request.
#pragma once

#include "broker/auth/auth_backend.hpp"
#include "broker/auth/ldap_settings.hpp"

#include <memory>

namespace posthorn {

// Checks the settings and that their files are readable, but contacts no server.
[[nodiscard]] result<void> check_ldap_backend(const ldap_settings& settings);

// Fails for invalid settings, but not for a server that is down.
[[nodiscard]] result<std::unique_ptr<auth_backend>> make_ldap_backend(const ldap_settings& settings,
                                                                      auth_log log);

}  // namespace posthorn
