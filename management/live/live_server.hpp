// `/live`: browsers that keep looking at the node. Each says what is on its screen, and is told what changes there.
//
// One timer runs as long as somebody wants something; closed, nothing of it is left.
//
// Owns      the sockets and what is made for them.
// Threads   `admit`, `stop` and the destructor from any; all else runs on a strand of the io_context.
// Limits    `sockets_max` sockets. With `unsent_max` octets on its way, one gets nothing more; if it takes none of them for
//           `stuck_time`, they are dropped, and it gets whole new pictures when it takes something again.
#pragma once

#include "management/api/call.hpp"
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

  // The node's parts outlive it, and so does the io_context. `assets` is the version of the dashboard.
  live_server(boost::asio::io_context& io, const node_parts& node, live_view& live, std::string assets);
  ~live_server();
  live_server(const live_server&) = delete;
  live_server& operator=(const live_server&) = delete;

  // The answer to a user who may look: takes over the connection, or says why not.
  [[nodiscard]] response admit(const call& asked);
  // Cuts all sockets. Once the io_context has run what stood in its line before this returned, nobody looks any more.
  void stop();

private:
  std::shared_ptr<live_door_state> state_;
};

}  // namespace posthorn::http
