// Reads and writes the values of the tables [auth.*]: lists, maps, LDAP grants, and the chain of back ends.
//
// Threads   pure functions.
#pragma once

#include "broker/auth/auth_settings.hpp"
#include "node/config/setting_faults.hpp"
#include "node/config/setting_value.hpp"

namespace posthorn {

// Each accepts "none", and its TOML value inside a string. A list may also be written "a, b", and a map "a=1, b=2".
bool read_value(const found_value& found, string_list_setting& out);
bool read_value(const found_value& found, string_map_setting& out);
[[nodiscard]] result<std::vector<ldap_grant>> read_ldap_grants(const found_value& found);

[[nodiscard]] std::string as_toml(const string_list_setting& list);
[[nodiscard]] std::string as_toml(const string_map_setting& map);
[[nodiscard]] std::string as_toml(const std::vector<ldap_grant>& grants);

// Reads entries of the form NAME or AUTHN+AUTHZ.
[[nodiscard]] result<std::vector<auth_step>> parse_auth_backends(const string_list_setting& entries);
[[nodiscard]] bool names_backend(const std::vector<auth_step>& steps, auth_source source);

// Checks that the settings fit together, and adds hints. Each back end checks its own when the node starts.
void check_logins(settings& values, setting_faults& wrong);

}  // namespace posthorn
