// The port that has a queue's stats and accepts operators' commands: the leader-side port while this node
// leads the queue, and otherwise the port in the topology. If that is a proxy, the queue runs on another
// node.
//
// Ownership   keeps a leader-side port alive; the port in the topology outlives this object.
// Threads     any.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn {

class working_port {
public:
  explicit working_port(const queue_definition& queue) : working_port{port_of(queue), queue.group} {}
  explicit working_port(queue_port& port) : working_port{port, port.group} {}

  [[nodiscard]] queue_port& operator*() const noexcept { return led_ ? *led_ : *port_; }
  [[nodiscard]] queue_port* operator->() const noexcept { return &**this; }

private:
  working_port(queue_port& port, group_id group)
      : port_{&port}, led_{group == group_id{} ? nullptr : port.led.load()} {}

  queue_port* port_;
  std::shared_ptr<queue_port> led_;
};

}  // namespace posthorn
