// The WebSocket of a C++ worker. It carries the frames of docs/internals/worker-protocol.md.
//
// Threads   belongs to one thread. Only `open` and `close` block.
// Errors    `refused` if the node has said that the same `hello` would fail again, or is older than 0.5.0;
//           otherwise `unreachable`.
#pragma once

#include "client/worker_login.hpp"
#include "durable/workers/protocol/frame.hpp"
#include "net/websocket.hpp"

namespace posthorn::workers {

class worker_socket final : public broker_connection {
public:
  [[nodiscard]] result<void> open(const node_url& url, const amqp_address& address);
  void add_frame(std::string_view frame) { add(net::websocket_opcode::binary, frame); }
  [[nodiscard]] bool has_output() const noexcept { return !output_.empty(); }
  [[nodiscard]] result<void> flush();
  // Returns the items of the complete frames that were received.
  [[nodiscard]] result<std::vector<item>> take_items();
  // Returns true if `take_items` has failed because the node does not accept the credentials.
  [[nodiscard]] bool is_login_refused() const noexcept { return is_login_refused_; }

  [[nodiscard]] result<void> discard_input() override;
  result<void> close() override;

private:
  [[nodiscard]] result<void> upgrade(const node_url& url);
  void add(net::websocket_opcode opcode, std::string_view payload);

  net::websocket_decoder decoder_{/*is_binary_only=*/true, /*is_masked=*/false};
  frame_reader reader_;
  std::string input_, output_;
  std::size_t sent_ = 0;  // bytes of `output_`
  bool is_login_refused_ = false;
};

}  // namespace posthorn::workers
