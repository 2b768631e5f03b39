// The parsed form of the setting cluster.discovery (docs/operating/discovery.md).
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn::cluster::discovering {

struct web_address {
  bool is_tls = false;
  std::string host;
  std::uint16_t port = 0;

  // "https://etcd:2379"
  [[nodiscard]] std::string text() const;
};

struct dns_name {
  std::string name;
  std::uint16_t port = 0;  // 0 for this node's own port
};
struct srv_name {
  std::string name;
};
struct etcd_prefix {
  std::vector<web_address> servers;
  std::string prefix;  // begins and ends with a slash
  std::string user{};  // empty: the node does not log in
};
struct kubernetes_service {
  std::string space, name;  // an empty namespace means the pod's own
};
using source_name = std::variant<dns_name, srv_name, etcd_prefix, kubernetes_service>;

[[nodiscard]] result<source_name> parse_source_name(std::string_view text);
// Accepts "http://HOST" and "https://HOST:PORT", with nothing after them.
[[nodiscard]] result<web_address> parse_web_address(std::string_view text, std::uint16_t usual_port);
// Returns "HOST:PORT", or an empty string if they are not a valid address.
[[nodiscard]] std::string node_address(std::string_view host, std::int64_t port);

}  // namespace posthorn::cluster::discovering
