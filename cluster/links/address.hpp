// The address of a node: "host:port", with an IPv6 host in brackets.
//
// Threads   any, but `resolve` may block, so never call it on the cluster thread.
#pragma once

#include "base/result.hpp"

#include <boost/asio/ip/tcp.hpp>

#include <optional>
#include <vector>

namespace posthorn::cluster::linking {

using tcp = boost::asio::ip::tcp;

struct host_and_port {
  std::string host;
  std::uint16_t port = 0;

  [[nodiscard]] std::string text() const;
  [[nodiscard]] bool is_any() const { return host == "*" || host == "0.0.0.0" || host == "::"; }
  // Returns nullopt if the host is a name and not an IP address.
  [[nodiscard]] std::optional<tcp::endpoint> as_endpoint() const;
};

[[nodiscard]] result<host_and_port> parse_address(std::string_view text);
// On success returns at least one endpoint, IPv4 first.
[[nodiscard]] result<std::vector<tcp::endpoint>> resolve(const host_and_port& address);

}  // namespace posthorn::cluster::linking
