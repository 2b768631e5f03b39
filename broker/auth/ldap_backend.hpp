// The back end that logs users in against an LDAP directory (docs/ldap.md).
//
// Owns      `threads` workers with their queue, a thread that probes the servers, a watchdog, and the cache.
// Limits    A request waits up to `timeout` for a worker, and up to `timeout` for each server that is not known to be down.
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
