// The node's side of one `posthorn workers run` (node/processes/run_protocol.hpp).
//
// Threads   that of its io_context.
// Limits    a command that does not read loses output beyond `run_line_size_max` bytes. The log still has it.
#pragma once

#include "base/result.hpp"
#include "node/config/settings.hpp"
#include "node/processes/run_protocol.hpp"

#include <boost/asio/local/stream_protocol.hpp>

#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

class run_connection : public std::enable_shared_from_this<run_connection> {
public:
  explicit run_connection(boost::asio::local::stream_protocol::socket socket);

  // Refuses an invalid request itself, and also a peer that runs as another user than the node.
  void read_request(std::function<void(process_setting)> on_request);
  // Calls `on_leave` when the command asks for the stop, or the connection ends.
  void await_leave(std::function<void()> on_leave);
  void send(run_reply kind, std::string_view text);
  void close();

private:
  void flush();

  boost::asio::local::stream_protocol::socket socket_;
  std::string request_, unsent_;
  bool is_blocked_ = false, is_ending_ = false;
};

}  // namespace posthorn
