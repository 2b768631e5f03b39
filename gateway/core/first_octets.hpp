// The first octets that a client sends tell which protocol it speaks, so that one port is enough for all of them.
//
// Threads   a pure function.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace posthorn::gateway {

enum class spoken : std::uint8_t {
  incomplete,  // it may still become several of these: read more, then ask again
  amqp,        // or an attempt at it; what is wrong in its header, the connection answers [amqp 68]
  tls,         // a ClientHello
  proxy,       // the PROXY protocol, of either version; behind it, any of the others
  http,        // a request of HTTP/1
  unknown,
  mqtt,     // a CONNECT packet
  stomp,    // a CONNECT or STOMP frame
  kafka,    // It is never recognised, and needs a port of its own.
  amqp10,   // a protocol header of AMQP 1.0, or of its SASL or TLS layer
  zmtp,     // It is never recognised, because its listener decides the destination.
  workers,  // It is never recognised, because it runs only over WebSocket.
};

// Decides with the fewest octets that will do, never with more than `first_octets_max`.
[[nodiscard]] spoken recognise(std::span<const std::byte> first) noexcept;

inline constexpr std::size_t first_octets_max = 12;

}  // namespace posthorn::gateway
