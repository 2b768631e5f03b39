#include "cluster/links/non_peer_client.hpp"

namespace posthorn::cluster::linking {
namespace {

// The frame is a connection.close with the code 530, NOT_ALLOWED.
std::string amqp_close_with(const std::string& words) {
  using namespace std::string_literals;
  const auto method = "\0\x0A\0\x32\x02\x12"s + static_cast<char>(words.size()) + words + "\0\0\0\0"s;
  return "\x01\0\0\0\0\0"s + static_cast<char>(method.size()) + method + '\xCE';
}

}  // namespace

std::optional<non_peer_client> non_peer_client_of(std::string_view first) {
  constexpr char tls_alert = 21, tls_handshake = 22;
  if (first.starts_with(tls_handshake) || first.starts_with(tls_alert)) return std::nullopt;
  const std::string words = "This port is for the nodes of a Posthorn cluster.";
  if (first.starts_with("AMQP"))
    return non_peer_client{"AMQP", amqp_close_with(words + " Clients use the port of --amqp.")};
  if (first.substr(0, first.find('\n')).find("HTTP/") == std::string_view::npos)
    return non_peer_client{"an unknown protocol", words + "\r\n"};
  const auto body = words + " The dashboard and the API are on the port of --http.\n";
  return non_peer_client{
      "HTTP",
      "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: " +
          std::to_string(body.size()) + "\r\n\r\n" + body};
}

}  // namespace posthorn::cluster::linking
