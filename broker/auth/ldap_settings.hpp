// The settings of logins against an LDAP directory (docs/operating/ldap.md).
//
// Threads   plain values.
#pragma once

#include "base/secret.hpp"

#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

namespace posthorn {

// Tags and permissions for the users who are in all of `groups`. Without a group, it applies to every user;
// a configuration asks for that with group = "*".
struct ldap_grant {
  // DNs. With {vhost} in its first component, a DN stands for one group per virtual host.
  std::vector<std::string> groups{};
  std::vector<std::string> tags{};
  std::string vhost{};  // a name, or "*" for all; empty: only tags are granted
  // Patterns as in `grant` (access/identity.hpp).
  std::string configure{}, write{}, read{};
  std::string routing_key = ".*";

  friend bool operator==(const ldap_grant&, const ldap_grant&) = default;
};

struct ldap_settings {
  std::vector<std::string> servers{};  // ldap:// or ldaps:// URLs, in order of preference
  bool starttls = true;                // false: ldap:// servers get passwords unencrypted
  std::string ca_file{};               // empty: the system's CAs
  std::string certificate{}, key{};    // files, if the server asks for a client certificate
  std::string user_dn_pattern{};       // the name to bind with; contains {username}
  std::string user_base{};             // where to search for the user's entry; empty: no search
  std::string user_filter = "(uid={username})";
  std::string bind_dn{};  // the service account for searches; empty: none
  secret bind_password{};
  std::string member_attribute = "member";
  std::string
      nested_group_base{};  // where to search for groups within groups; empty: only direct members count
  std::vector<ldap_grant> grants{};
  std::chrono::milliseconds timeout = std::chrono::seconds{4};     // for a whole login at one server
  std::chrono::milliseconds cache_ttl = std::chrono::seconds{15};  // 0: no cache
  std::size_t threads = 8;
};

}  // namespace posthorn
