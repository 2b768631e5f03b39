// Parses the node lists that discovery sources return. Any response may be malformed.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::cluster::discovering {

inline constexpr std::uint16_t usual_cluster_port = 25672;

struct listed_node {
  std::string address;  // "host:port" for other nodes
  std::string name{};   // the name of its key or pod, if the source has names

  friend auto operator<=>(const listed_node&, const listed_node&) = default;
};

struct listing {
  std::vector<listed_node> nodes{};
  std::vector<std::string> skipped{};  // entries that do not describe a node

  friend bool operator==(const listing&, const listing&) = default;
};

// This node, as far as the sources need to know it.
struct own_entry {
  std::string name, host;
  std::uint16_t cluster_port = 0, amqp_port = 0;

  [[nodiscard]] bool has_ipv6() const noexcept { return host.find(':') != std::string::npos; }
};

// A key or a pod is called "mq1" when its node has the default name "posthorn@mq1".
[[nodiscard]] std::string_view short_name(std::string_view node_name) noexcept;

// A node with both IPv4 and IPv6 addresses must count once, so this keeps only the addresses of this node's
// own family, if there are any.
void keep_one_family(listing& all, const own_entry& self);

// These parse responses of the Kubernetes API: an EndpointSliceList, and Endpoints.
[[nodiscard]] result<listing> read_endpoint_slices(std::string_view json, const own_entry& self);
[[nodiscard]] result<listing> read_endpoints(std::string_view json, const own_entry& self);

// Parses a complete DNS message.
[[nodiscard]] result<listing> read_srv_answer(std::string_view message);

struct etcd_range {
  listing found{};
  std::int64_t revision = 0;
  bool has_own_key = false;
  std::int64_t own_lease = 0;  // 0 if the key was created manually
};
[[nodiscard]] result<etcd_range> read_etcd_range(std::string_view json, std::string_view prefix,
                                                 const own_entry& self);
// Returns for example "http://mq1:5672", followed by "?cluster=PORT" unless the cluster port is the default.
[[nodiscard]] std::string etcd_value_of(const own_entry& self);

}  // namespace posthorn::cluster::discovering
