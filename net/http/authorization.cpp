#include "net/http/authorization.hpp"

#include "base/base64.hpp"

namespace posthorn::http {
namespace {

bool equal_ignoring_case(std::string_view a, std::string_view lower) {
  if (a.size() != lower.size()) return false;
  for (std::size_t i = 0; i < a.size(); ++i) {
    const char c = a[i] >= 'A' && a[i] <= 'Z' ? static_cast<char>(a[i] - 'A' + 'a') : a[i];
    if (c != lower[i]) return false;
  }
  return true;
}

std::optional<std::string_view> after_scheme(std::string_view header, std::string_view scheme) {
  if (header.size() <= scheme.size() || !equal_ignoring_case(header.substr(0, scheme.size()), scheme) ||
      header[scheme.size()] != ' ') {
    return std::nullopt;
  }
  header.remove_prefix(scheme.size());
  while (header.starts_with(' ')) header.remove_prefix(1);
  return header;
}

}  // namespace

std::optional<std::string> parse_bearer_authorization(std::string_view header) {
  constexpr std::string_view allowed =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~+/=";
  const auto token = after_scheme(header, "bearer").value_or("");
  if (token.empty() || token.find_first_not_of(allowed) != std::string_view::npos) return std::nullopt;
  return std::string{token};
}

std::optional<credentials> parse_basic_authorization(std::string_view header) {
  const auto encoded = after_scheme(header, "basic");
  const auto decoded = encoded ? octets_of_base64(*encoded, base64_form::noncanonical) : std::nullopt;
  if (!decoded) return std::nullopt;
  const auto colon = decoded->find(':');
  if (colon == std::string::npos) return std::nullopt;
  return credentials{decoded->substr(0, colon), decoded->substr(colon + 1)};
}

std::string basic_authorization(const credentials& who) {
  return "Basic " + base64_of(who.user + ':' + who.password);
}

bool is_loopback(const boost::asio::ip::address& address) {
  if (address.is_v4()) return address.is_loopback();
  const auto v6 = address.to_v6();
  if (v6.is_v4_mapped()) {
    return boost::asio::ip::make_address_v4(boost::asio::ip::v4_mapped, v6).is_loopback();
  }
  return v6.is_loopback();
}

amqp091::ip_address ip_address_of(const boost::asio::ip::address& address) {
  if (address.is_v4()) return amqp091::ip_address_of_v4(address.to_v4().to_bytes());
  return {address.to_v6().to_bytes()};
}

std::string tls_required_reason(std::string_view setting) {
  return "this node has a certificate, so logins from other hosts need TLS: connect with TLS, add your proxy "
         "to "
         "amqp.proxy_trusted, or set " +
         std::string{setting} + " explicitly to allow unencrypted logins";
}

}  // namespace posthorn::http
