// The settings of the ZeroMQ gateway (docs/broker/zeromq.md). Listeners are configured elsewhere.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace posthorn::zmtp {

enum class mechanism_kind : std::uint8_t { null, plain };

// ZMTP names no destination, so each listener has one. A name has at most 255 bytes.
struct endpoint {
  std::string vhost = "/";
  std::string exchange = "amq.topic";  // for PUB, XPUB, SUB and XSUB
  std::string queue{};                 // for the other socket types; if empty, the peer must name one
  mechanism_kind mechanism = mechanism_kind::null;
  bool confirm = false;  // The node itself replies to a request, after the commit.
};

struct settings {
  std::vector<endpoint> endpoints{};           // in the order of `protocol_entry::endpoints`
  std::uint16_t prefetch = 1000;               // unacknowledged messages per peer; at least 1
  std::uint16_t heartbeat = 60;                // seconds; 0: silent peers are not checked
  std::uint32_t max_subscriptions = 1000;      // per connection
  std::uint32_t subscriber_backlog = 100'000;  // messages in a subscriber's temporary queue; at least 1
};

}  // namespace posthorn::zmtp
