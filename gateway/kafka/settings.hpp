// The settings of the Kafka gateway. Listeners are configured elsewhere.
#pragma once

#include "mailbox/kafka/group_limits.hpp"

#include <chrono>
#include <cstdint>
#include <map>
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
  // The defaults of new topics. The keys are Kafka's topic settings, such as "retention.ms".
  std::int32_t num_partitions = 1;
  std::map<std::string, std::string> topic_defaults{};
  // A consumer that asks for a session timeout outside these limits cannot join a group.
  std::chrono::milliseconds min_session_timeout{group_limits::session_timeout_min};
  std::chrono::milliseconds max_session_timeout{group_limits::session_timeout_max};
};

}  // namespace posthorn::kafka
