// These functions read the nodes of a cluster from the answers of a source. Every answer may be garbage.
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
  std::string name{};   // is that of its key or pod, if the source has names

  friend auto operator<=>(const listed_node&, const listed_node&) = default;
};

struct listing {
  std::vector<listed_node> nodes{};
  std::vector<std::string> skipped{};  // these entries name no node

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

// A node with two families of addresses must count once, so those of the own family are taken, if there are any.
void keep_one_family(listing& all, const own_entry& self);

// These are the answers of Kubernetes' API: an EndpointSliceList, and Endpoints.
[[nodiscard]] result<listing> read_endpoint_slices(std::string_view json, const own_entry& self);
[[nodiscard]] result<listing> read_endpoints(std::string_view json, const own_entry& self);

// This is a whole message of DNS.
[[nodiscard]] result<listing> read_srv_answer(std::string_view message);

struct etcd_range {
  listing found{};
  std::int64_t revision = 0;
  bool has_own_key = false;
  std::int64_t own_lease = 0;  // 0: the key was put by hand
};
[[nodiscard]] result<etcd_range> read_etcd_range(std::string_view json, std::string_view prefix,
                                                 const own_entry& self);
// "http://mq1:5672", with "?cluster=PORT" behind it unless that port is the usual one.
[[nodiscard]] std::string etcd_value_of(const own_entry& self);

}  // namespace posthorn::cluster::discovering
