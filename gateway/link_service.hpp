// Runs the shovels and federation links of a node (docs/broker/links.md, ADR 34), as its parameters and policies say.
//
// Threads   one of its own, the link thread.
#pragma once

#include <memory>

namespace posthorn::gateway {

struct server_context;

class link_service {
public:
  // The server has started, and its first protocol is AMQP 0-9-1.
  explicit link_service(server_context& server);
  // Disconnects the links. Their queues and parcels stay at their sources.
  ~link_service();
  link_service(const link_service&) = delete;
  link_service& operator=(const link_service&) = delete;

private:
  class impl;
  std::unique_ptr<impl> impl_;
};

}  // namespace posthorn::gateway
