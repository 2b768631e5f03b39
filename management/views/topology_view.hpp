// Reads the node's exchanges, queues and bindings, and changes them on behalf of a user, who needs the same
// permissions as over AMQP.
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
#include <vector>

namespace posthorn {
class identity;
struct client_report;
}  // namespace posthorn

namespace posthorn::http {

struct flow_sample;
class topic_view;
class transaction_view;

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
  std::shared_ptr<const identity> external{};  // null for a local user
};

class topology_view {
public:
  virtual ~topology_view() = default;

  // Returns null if there is no such virtual host.
  [[nodiscard]] virtual std::shared_ptr<const topology> find_topology(const std::string& vhost) const = 0;
  // Returns the time in milliseconds, on the clock that the stats of exchanges use.
  [[nodiscard]] virtual std::int64_t now() const = 0;
  // Replies when the change is applied and durable, or with the reason why it was rejected.
  virtual void change(topology_order order, std::function<void(std::optional<refusal>)> answer) = 0;

  // Returns null if the node shows no Kafka topics.
  [[nodiscard]] virtual const topic_view* topics() const { return nullptr; }
  // Returns null if the node shows no transactions.
  [[nodiscard]] virtual const transaction_view* transactions() const { return nullptr; }

  // Returns this node's part of the flow map if it was sampled a moment ago, or else null.
  [[nodiscard]] virtual std::shared_ptr<flow_sample> recent_flow() { return nullptr; }
  // Samples it, and keeps the flow meter on. `clients` are this node's. Returns null while the node starts.
  [[nodiscard]] virtual std::shared_ptr<flow_sample> sample_flow(
      const std::vector<client_report>& /*clients*/) {
    return nullptr;
  }
};

}  // namespace posthorn::http
