// The WebSocket of one browser: texts come in, frames go out. Beast speaks the protocol, and asks now and then whether the other
// side is still there.
//
// Owns      its transport, and what waits to be sent.
// Threads   the executor of its transport; all functions and ears, too.
// Limits    a text has up to `text_max` octets. What waits to be sent is its owner's to look after: `unsent`.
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
  // One that does not answer within twice as long is closed.
  static constexpr std::chrono::seconds ping_interval{15};

  struct ears {
    std::function<void(std::string)> on_open{};  // with nothing
    std::function<void(std::string)> on_text{};
    std::function<void(std::string)> on_end{};  // with why; the last that is heard
  };

  // Accepts the client's request for a WebSocket with this subprotocol.
  [[nodiscard]] static std::shared_ptr<live_socket> open(net::transport bytes, std::string first,
                                                         const request& asked, std::string protocol, ears to);
  virtual ~live_socket() = default;

  virtual void send(live_frame frame) = 0;
  // Octets that wait, or are being sent.
  [[nodiscard]] virtual std::size_t unsent() const = 0;
  // Forgets what waits. A frame that is being sent is still sent.
  virtual void drop_waiting() = 0;
  // Says goodbye with a code of RFC 6455 and a reason, behind what waits.
  virtual void close(unsigned code, const std::string& reason) = 0;
  // At once.
  virtual void cut() = 0;
};

}  // namespace posthorn::http
