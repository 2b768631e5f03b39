// Basic and Bearer authentication, and whether a client sits on this machine.
//
// Threads   pure functions.
#pragma once

#include "net/network.hpp"

#include <boost/asio/ip/address.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

struct credentials {
  std::string user;
  std::string password;

  friend bool operator==(const credentials&, const credentials&) = default;
};

// "Basic Z3Vlc3Q6Z3Vlc3Q=" → guest and guest. Nothing, when it is another scheme or malformed.
[[nodiscard]] std::optional<credentials> parse_basic_authorization(std::string_view header);
[[nodiscard]] std::string basic_authorization(const credentials& who);
// Returns the token of "Bearer TOKEN", or nullopt if the header has another scheme or breaks RFC 6750's syntax.
[[nodiscard]] std::optional<std::string> parse_bearer_authorization(std::string_view header);

// Also when the address is IPv4 seen through an IPv6 socket, as ::ffff:127.0.0.1.
[[nodiscard]] bool is_loopback(const boost::asio::ip::address& address);
[[nodiscard]] amqp091::ip_address ip_address_of(const boost::asio::ip::address& address);

// Says why a login without TLS is refused, and what allows it. `setting` names the listener: "amqp.listen".
[[nodiscard]] std::string tls_required_reason(std::string_view setting);

}  // namespace posthorn::http
