// One connection to an LDAP server, on libldap. It follows neither referrals nor aliases.
//
// Threads   one at a time. Every call blocks, at most until the connection's deadline.
// Errors    `unreachable`: the server has failed. `refused`: it has rejected a bind. `overloaded`: it has rejected a search.
#pragma once

#include "broker/auth/ldap_rules.hpp"
#include "broker/auth/socket_watchdog.hpp"

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

struct ldap;

namespace posthorn {

// The TLS context that connections with the same settings share, because parsing the system's CAs costs more
// than a login. Any thread may use it.
class ldap_tls_cache {
public:
  // Gives the context to the handle, and loads it first if a file has changed. Returns false if that fails.
  [[nodiscard]] bool apply(::ldap* handle, const ldap_settings& given);

private:
  std::shared_ptr<void> context_;
  std::string file_versions_;
};

class ldap_connection {
public:
  static constexpr std::size_t entries_max = 1000;  // for one search
  enum class scope : std::uint8_t { entry, children, subtree };

  // Connects, and completes TLS if the settings ask for it.
  [[nodiscard]] static result<ldap_connection> open(const ldap_settings& settings, const ldap_server& server,
                                                    socket_watchdog& watchdog,
                                                    socket_watchdog::deadline until,
                                                    ldap_tls_cache* shared_tls = nullptr);

  [[nodiscard]] result<void> bind(const std::string& name, std::string_view password);

  // Returns the DNs of the matching entries. A base that does not exist, or is on another server, has none.
  [[nodiscard]] result<std::vector<std::string>> search(const std::string& base, scope depth,
                                                        const std::string& filter);
  // The same in two steps, so that several searches share a round trip.
  [[nodiscard]] result<int> begin_search(const std::string& base, scope depth, const std::string& filter);
  [[nodiscard]] result<std::vector<std::string>> end_search(int id);

private:
  struct unbinder {
    void operator()(::ldap* handle) const noexcept;
  };

  ldap_connection() = default;

  std::unique_ptr<socket_watchdog::watched_socket> socket_;
  std::unique_ptr<::ldap, unbinder> handle_;  // owns a duplicate of the socket
};

}  // namespace posthorn
