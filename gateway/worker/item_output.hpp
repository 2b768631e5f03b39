// Gathers the items for a client, so that those of one pass of the I/O thread share a frame and a write.
//
// Threads   its connection's, within an event.
#pragma once

#include "durable/workers/protocol/frame.hpp"
#include "gateway/core/connection.hpp"

namespace posthorn::worker_gateway {

// Returns the size of the item's bodies in bytes.
[[nodiscard]] std::size_t bodies_size(const workers::item& of) noexcept;

class item_output {
public:
  explicit item_output(gateway::connection& client) : client_{client} {}

  // The caller has to call `end_frame` in the same event.
  void add(const workers::item& next);
  // The frame ends after the events that already wait.
  void send(const workers::item& next);
  // Passes the frame to the connection, also if it has no items.
  void end_frame();
  // These two send an `error` and close the connection. `fail` also logs a warning and counts it.
  void close(const std::string& why, bool may_retry);
  void fail(const std::string& why, bool may_retry);

  // It may return another item in place of the one that is added. It may be null.
  std::function<std::optional<workers::item>(const workers::item&)> filter;

private:
  gateway::connection& client_;
  workers::frame_builder frame_;
  bool is_end_posted_ = false;
};

}  // namespace posthorn::worker_gateway
