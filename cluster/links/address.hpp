// The address of a node: "host:port", with an IPv6 host in brackets.
//
// Threads   any; `resolve` may wait, so never the cluster's.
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
  // Nothing: the host is a name.
  [[nodiscard]] std::optional<tcp::endpoint> as_endpoint() const;
};

[[nodiscard]] result<host_and_port> parse_address(std::string_view text);
// Gives at least one endpoint, those of IPv4 first.
[[nodiscard]] result<std::vector<tcp::endpoint>> resolve(const host_and_port& address);

}  // namespace posthorn::cluster::linking
