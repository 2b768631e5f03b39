// Splits a URL into its parts, on Boost.URL.
//
// It accepts more than RFC 3986, because people write such URLs: only '/' and '%' have to be escaped in a user and a password,
// an IPv6 address may have a zone ("[fe80::1%eth0]"), and '?' and '#' have no special meaning.
//
// Threads   pure functions.
#pragma once

#include <boost/system/result.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// [SCHEME://][USER[:PASSWORD]@][HOST][:PORT][/PATH]
struct url_parts {
  std::optional<std::string> user;  // decoded
  std::string password;             // decoded
  std::string host;                 // without the brackets of an IPv6 address
  std::optional<std::string> port;  // one or more digits
  std::string path;                 // as written: empty, or begins with '/'

  // `usual` if the URL has no port, and 0 if its port is out of range.
  [[nodiscard]] std::uint16_t port_or(std::uint16_t usual) const noexcept;
};

enum class url_fault : std::uint8_t {
  userinfo,  // the user or the password is not percent-encoded correctly
  port,      // the port is not a number
};

// Returns the part before "://", or nullopt if the string does not contain "://".
[[nodiscard]] std::optional<std::string_view> url_scheme(std::string_view text) noexcept;
// Any scheme is accepted.
[[nodiscard]] boost::system::result<url_parts, url_fault> parse_url(std::string_view text);
// Returns the text with "***" in place of the password of each URL in it, for errors that quote what somebody has written.
[[nodiscard]] std::string without_url_passwords(std::string text);
// Returns nullopt if a '%' is not followed by two hexadecimal digits. A '+' stays as it is.
[[nodiscard]] std::optional<std::string> percent_decode(std::string_view text);
// Escapes all but the unreserved characters of RFC 3986.
[[nodiscard]] std::string percent_encode(std::string_view text);

}  // namespace posthorn
