// Converts the keys of a rabbitmq.conf that configure logins: the chain, its cache, OAuth 2 and LDAP. They only make sense
// together. What cannot be converted is reported, and allows nothing.
//
// Threads   pure functions.
#pragma once

#include "node/config/config_term.hpp"
#include "node/config/rabbitmq_formation.hpp"

#include <optional>

namespace posthorn {

// An empty file is an empty list.
[[nodiscard]] result<config_term> parse_advanced_config(std::string_view text);

// `advanced` comes from `parse_advanced_config`. Without it, an LDAP query that `keys` lack is unknown.
[[nodiscard]] imported_formation import_logins(const std::vector<formation_key>& keys,
                                               const std::optional<config_term>& advanced);

}  // namespace posthorn
