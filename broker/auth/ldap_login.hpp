// The binds and searches of one login. Errors are those of broker/auth/ldap_connection.hpp.
//
// Threads   both functions block.
#pragma once

#include "access/password.hpp"
#include "broker/auth/ldap_connection.hpp"

#include <optional>
#include <string>

namespace posthorn {

// Without a password, it only checks that the user exists, and resolves its rights.
[[nodiscard]] result<identity_ptr> ldap_log_in(ldap_connection& server, const ldap_settings& settings,
                                               const std::string& name,
                                               const std::optional<secret>& password);

// Checks that the server responds. The error is `refused` if the server rejects the service account.
[[nodiscard]] result<void> ldap_probe(ldap_connection& server, const ldap_settings& settings);

}  // namespace posthorn
