#include "net/http/websocket_upgrade.hpp"

#include "base/base64.hpp"
#include "net/http/forwarding.hpp"
#include "net/network.hpp"

#include <openssl/sha.h>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/rfc7230.hpp>
#include <boost/beast/websocket/rfc6455.hpp>

#include <array>

namespace posthorn::http {

std::optional<websocket_upgrade> parse_websocket_upgrade(std::string_view head) {
  using header = boost::beast::http::field;
  constexpr std::size_t key_size = 24;
  // Beast throws if one field is longer.
  constexpr std::uint32_t head_size_max = UINT16_MAX - 2;
  if (head.size() > head_size_max) return std::nullopt;
  boost::beast::http::request_parser<boost::beast::http::empty_body> parser;
  parser.header_limit(head_size_max);
  boost::system::error_code failed;
  parser.put(boost::asio::buffer(head.data(), head.size()), failed);
  if (failed || !parser.is_done()) return std::nullopt;
  const auto& asked = parser.get();
  if (!boost::beast::websocket::is_upgrade(asked) || asked[header::sec_websocket_version] != "13" ||
      asked[header::sec_websocket_key].size() != key_size)
    return std::nullopt;
  websocket_upgrade out;
  out.path = std::string{asked.target().substr(0, asked.target().find('?'))};
  out.key = std::string{asked[header::sec_websocket_key]};
  out.origin = std::string{asked[header::origin]};
  out.is_same_origin = out.origin.ends_with("://" + std::string{asked[header::host]});
  out.is_forwarded = has_forwarding_header(asked.base());
  out.authorization = std::string{asked[header::authorization]};
  for (auto [at, end] = asked.equal_range(header::sec_websocket_protocol); at != end; ++at) {
    for (const auto& name : boost::beast::http::token_list{at->value()}) out.subprotocols.emplace_back(name);
  }
  return out;
}

std::string websocket_acceptance(std::string_view key, std::string_view subprotocol) {
  const auto salted = std::string{key} + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";  // RFC 6455, section 1.3
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  SHA1(reinterpret_cast<const unsigned char*>(salted.data()), salted.size(), digest.data());
  auto out =
      "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: "
      "Upgrade\r\nSec-WebSocket-Accept: " +
      base64_of({reinterpret_cast<const char*>(digest.data()), digest.size()}) + "\r\n";
  if (!subprotocol.empty()) out += "Sec-WebSocket-Protocol: " + std::string{subprotocol} + "\r\n";
  return out + "\r\n";
}

bool is_loopback_origin(std::string_view origin) {
  const auto scheme_end = origin.find("://");
  if (scheme_end == std::string_view::npos) return false;
  auto host = origin.substr(scheme_end + 3);
  if (const auto colon = host.find_last_not_of("0123456789");
      colon != std::string_view::npos && host[colon] == ':')
    host = host.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  const auto address = amqp091::parse_ip_address(host);
  return address ? address->is_loopback() : host == "localhost";
}

}  // namespace posthorn::http
