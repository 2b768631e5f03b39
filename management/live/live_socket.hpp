// The WebSocket of one browser: it receives text messages and sends frames. Beast implements the protocol,
// and pings the peer periodically.
//
// Owns      its transport, and the send queue.
// Threads   all functions and callbacks run on the executor of its transport.
// Limits    a received message has up to `text_max` bytes. The owner has to bound the send queue: see
//           `unsent`.
#pragma once

#include "management/live/live_updates.hpp"
#include "net/http/message.hpp"
#include "net/transport.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>

namespace posthorn::http {

class live_socket {
public:
  static constexpr std::size_t text_max = std::size_t{16} << 10;
  // The socket is closed if the peer does not respond within twice this interval.
  static constexpr std::chrono::seconds ping_interval{15};

  struct ears {
    std::function<void(std::string)> on_open{};  // the argument is empty
    std::function<void(std::string)> on_text{};
    std::function<void(std::string)> on_end{};  // receives the reason; the last callback
  };

  // Accepts the client's request for a WebSocket with this subprotocol.
  [[nodiscard]] static std::shared_ptr<live_socket> open(net::transport bytes, std::string first,
                                                         const request& asked, std::string protocol, ears to);
  virtual ~live_socket() = default;

  virtual void send(live_frame frame) = 0;
  // The number of bytes that are queued or being sent.
  [[nodiscard]] virtual std::size_t unsent() const = 0;
  // Drops the queued frames. A frame that is being sent is completed.
  virtual void drop_waiting() = 0;
  // Sends a close frame with an RFC 6455 code and a reason, after the queued frames.
  virtual void close(unsigned code, const std::string& reason) = 0;
  // Closes the connection at once.
  virtual void cut() = 0;
};

}  // namespace posthorn::http
