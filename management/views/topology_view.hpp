// The exchanges, queues and bindings of the node: to be read as they are, and to be changed in the name of a user, who needs the
// permissions that AMQP asks for.
//
// Threads   called on the HTTP server's threads, several at a time; answers come on any.
#pragma once

#include "mailbox/message/refusal.hpp"
#include "mailbox/routing/topology.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>

namespace posthorn::http {

struct queue_purge {
  std::string queue;
};
struct queue_deletion {
  std::string queue;
  bool if_unused = false, if_empty = false;
};

struct topology_order {
  std::string vhost, user;
  std::variant<declare_exchange, delete_exchange, declare_queue, bind, unbind, queue_purge, queue_deletion>
      what;
};

class topology_view {
public:
  virtual ~topology_view() = default;

  // Null: there is no such virtual host.
  [[nodiscard]] virtual std::shared_ptr<const topology> find_topology(const std::string& vhost) const = 0;
  // The time by which the figures of exchanges count, in milliseconds.
  [[nodiscard]] virtual std::int64_t now() const = 0;
  // Answers when the order is carried out and durable, or with why it is not.
  virtual void change(topology_order order, std::function<void(std::optional<refusal>)> answer) = 0;
};

}  // namespace posthorn::http
