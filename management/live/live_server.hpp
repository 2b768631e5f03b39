// `/live`: the WebSocket endpoint of the dashboard. Each browser subscribes to what is on its screen, and
// receives the changes.
//
// One timer runs while there are subscriptions. When all sockets are closed, no work or state remains.
//
// Owns      the sockets and the snapshots made for them.
// Threads   `admit`, `health`, `stop` and the destructor from any; all else runs on a strand of the io_context.
// Limits    `sockets_max` sockets. A socket with `unsent_max` unsent bytes gets no more updates. If it reads
//           none of them for `stuck_time`, they are dropped, and it gets full snapshots when it reads again.
#pragma once

#include "management/api/core/call.hpp"
#include "management/live/live_source.hpp"
#include "management/live/live_view.hpp"
#include "net/http/message.hpp"

#include <boost/asio/io_context.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>

namespace posthorn::http {

struct live_door_state;

class live_server {
public:
  static constexpr std::size_t sockets_max = 32;
  static constexpr std::size_t unsent_max = std::size_t{1} << 20;
  static constexpr std::chrono::milliseconds stuck_time{2000};
  static constexpr const char* protocol = "posthorn.live.1";

  // The node's parts and the io_context must outlive the server. `assets` is the version of the dashboard.
  live_server(boost::asio::io_context& io, const node_parts& node, live_view& live, std::string assets);
  ~live_server();
  live_server(const live_server&) = delete;
  live_server& operator=(const live_server&) = delete;

  // Handles the request of an authorized user. The response takes over the connection, or is an error.
  [[nodiscard]] response admit(const call& asked);
  [[nodiscard]] live_health health() const;
  // Closes all sockets at once. The node is no longer read after the io_context has run the handlers that
  // were queued before this returned.
  void stop();
  // Serves this node's tree to other nodes.
  [[nodiscard]] live_source& source() noexcept { return source_; }

private:
  std::shared_ptr<live_door_state> state_;
  live_source source_;
};

}  // namespace posthorn::http
