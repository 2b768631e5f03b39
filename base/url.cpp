#include "base/url.hpp"

#include <boost/url/authority_view.hpp>
#include <boost/url/grammar/alnum_chars.hpp>
#include <boost/url/pct_string_view.hpp>

#include <algorithm>
#include <charconv>

namespace posthorn {

namespace {

// Percent-encodes all but letters, digits and `kept`. Boost's encode() cannot keep a '%'.
std::string url_escaped(std::string_view text, std::string_view kept) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  std::string out;
  for (const char c : text) {
    const unsigned byte = static_cast<unsigned char>(c);
    if (boost::urls::grammar::alnum_chars(c) || kept.find(c) != std::string_view::npos) {
      out += c;
    } else {
      out += {'%', digits[byte >> 4U], digits[byte & 15U]};
    }
  }
  return out;
}

// Escapes what RFC 3986 does not allow in an authority. The host always becomes a registered name: Boost 1.81 knows no zone, and
// rejects a name that begins like an IPv4 address, such as 10.0.0.1.example.org.
std::string strict_authority(std::string_view text) {
  std::string out;
  if (const auto at = text.rfind('@'); at != std::string_view::npos) {
    out = url_escaped(text.substr(0, at), ":%") + '@';
    text.remove_prefix(at + 1);
  }
  const auto last = text.find_last_of(":]");
  const auto host_size = last != std::string_view::npos && text[last] == ':' ? last : text.size();
  auto host = text.substr(0, host_size);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  return out.append(url_escaped(host, "")).append(text.substr(host_size));
}

}  // namespace

std::uint16_t url_parts::port_or(std::uint16_t usual) const noexcept {
  if (!port) return usual;
  std::uint16_t number = 0;
  std::from_chars(port->data(), port->data() + port->size(), number);
  return number;
}

std::optional<std::string_view> url_scheme(std::string_view text) noexcept {
  const auto end = text.find("://");
  if (end == std::string_view::npos) return std::nullopt;
  return text.substr(0, end);
}

boost::system::result<url_parts, url_fault> parse_url(std::string_view text) {
  if (const auto scheme = url_scheme(text)) text.remove_prefix(scheme->size() + 3);
  const auto slash = std::min(text.find('/'), text.size());
  const auto strict = strict_authority(text.substr(0, slash));
  const auto authority = boost::urls::parse_authority(strict);
  if (!authority) {
    const auto userinfo = std::string_view{strict}.substr(0, strict.find('@') + 1);
    return percent_decode(userinfo) ? url_fault::port : url_fault::userinfo;
  }
  if (authority->has_port() && authority->port().empty()) return url_fault::port;
  url_parts out;
  if (authority->has_userinfo()) out.user = authority->user();
  out.password = authority->password();
  out.host = authority->host();
  if (authority->has_port()) out.port.emplace(authority->port().data(), authority->port().size());
  out.path = text.substr(slash);
  return out;
}

std::string percent_encode(std::string_view text) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  std::string out;
  for (const char c : text) {
    const bool is_plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                          c == '-' || c == '_' || c == '.' || c == '~';
    if (is_plain) {
      out += c;
      continue;
    }
    const auto byte = static_cast<unsigned char>(c);
    out += {'%', digits[byte >> 4U], digits[byte & 15U]};
  }
  return out;
}

std::string without_url_passwords(std::string text) {
  for (auto at = text.find("://"); at != std::string::npos; at = text.find("://", at)) {
    at += 3;
    const auto rest = std::string_view{text}.substr(at);
    const auto url = rest.substr(0, std::min(rest.find_first_of(" \n\""), rest.find("://")));
    const auto colon = url.find(':'), end = url.rfind('@');
    if (end == std::string_view::npos || colon >= std::min(end, url.find('/'))) continue;
    // In "host:443/a@b", the colon begins a port.
    const auto after_digits = url.find_first_not_of("0123456789", colon + 1);
    if (after_digits > colon + 1 && url[after_digits] == '/') continue;
    text.replace(at + colon + 1, end - colon - 1, "***");
  }
  return text;
}

std::optional<std::string> percent_decode(std::string_view text) {
  const auto encoded = boost::urls::make_pct_string_view(text);
  if (!encoded) return std::nullopt;
  return encoded->decode();
}

}  // namespace posthorn
