// Where a node looks for users (docs/operating/logins.md). A program that embeds a node sets
// `broker_settings::auth`.
#pragma once

#include "broker/auth/ldap_settings.hpp"
#include "broker/auth/oauth_settings.hpp"

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

namespace posthorn {

enum class auth_source : std::uint8_t { internal, ldap, oauth2 };

[[nodiscard]] constexpr std::string_view to_string(auth_source source) noexcept {
  if (source == auth_source::internal) return "internal";
  return source == auth_source::ldap ? "ldap" : "oauth2";
}

// One entry of the chain, as in RabbitMQ's auth_backends.
struct auth_step {
  auth_source authn = auth_source::internal;  // checks the password or token
  // Supplies the tags and permissions; by default, `authn` does. oauth2 can authorize only its own users.
  std::optional<auth_source> authz{};

  friend bool operator==(const auth_step&, const auth_step&) = default;
};

struct auth_settings {
  std::vector<auth_step> backends{auth_step{}};  // tried in this order, until one accepts
  oauth_settings oauth{};                        // used if `backends` names oauth2
  ldap_settings ldap{};                          // used if `backends` names ldap
};

}  // namespace posthorn
