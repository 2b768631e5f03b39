// The settings of the Kafka gateway. Listeners are configured elsewhere.
#pragma once

#include <cstdint>
#include <string>

namespace posthorn::kafka {

// The address that clients are told to connect to.
struct advertised_address {
  std::string host{};      // If empty: the listener's host, the cluster host or the reached address.
  std::uint16_t port = 0;  // If 0: the listener's port.
};

struct settings {
  advertised_address advertise{}, tls_advertise{};
  // Clients see one broker, and each node forwards requests to the leaders. This is for load balancers.
  bool single_address = false;
  std::string vhost = "/";
  // A client without SASL or a certificate is this user. If empty, such a client is refused.
  std::string anonymous_user = "guest";
  bool auto_create = true;
  std::uint64_t max_request_size = std::uint64_t{100} << 20U;
};

}  // namespace posthorn::kafka
