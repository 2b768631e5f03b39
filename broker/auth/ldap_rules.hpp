// The decisions of an LDAP login that need no server: valid settings, escaping, and the rights of groups.
//
// Threads   pure functions.
#pragma once

#include "access/identity.hpp"
#include "broker/auth/ldap_settings.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace posthorn {

struct ldap_server {
  std::string url;  // with its port
  std::string host;
  std::uint16_t port = 0;
  bool is_ldaps = false;
};

[[nodiscard]] std::optional<ldap_server> parse_ldap_server(std::string_view url);
[[nodiscard]] result<void> check_ldap_settings(const ldap_settings& settings);

// These return false for what is never sent to a server. A bind with an empty password would succeed as anonymous
// (RFC 4513, 5.1.2).
[[nodiscard]] bool is_ldap_user_name(std::string_view name);
[[nodiscard]] bool is_ldap_password(std::string_view password);

// Escapes a value for both DNs (RFC 4514) and filters (RFC 4515), which share the form \XX.
[[nodiscard]] std::string escape_ldap_value(std::string_view value);
// Replaces each {username} in a DN or a filter by the escaped name. The pattern {dn} gives the name unchanged.
[[nodiscard]] std::string fill_ldap_pattern(std::string_view text, std::string_view name);
// A pattern that is not a DN, such as {username}@example.org, has no escapes. Returns nullopt if the name could make it a DN.
[[nodiscard]] std::optional<std::string> ldap_bind_name(std::string_view text, std::string_view name);

// A group's DN of the form ATTRIBUTE=PREFIX{vhost}SUFFIX,PARENT.
struct vhost_group {
  std::string attribute, prefix, suffix, parent;

  [[nodiscard]] static std::optional<vhost_group> parse(std::string_view dn);
  // Returns the virtual host that a child of `parent` stands for, or nullopt if its name has another form.
  [[nodiscard]] std::optional<std::string> vhost_of(const std::string& child_dn) const;
};

// The groups of the settings that a user is in, each with its virtual hosts if it is a `vhost_group`.
using ldap_memberships = std::map<std::string, std::set<std::string>>;

[[nodiscard]] identity_spec ldap_rights(std::string name, const std::vector<ldap_grant>& grants,
                                        const ldap_memberships& memberships);

}  // namespace posthorn
