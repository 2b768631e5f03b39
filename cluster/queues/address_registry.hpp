// Finds queues and exchanges' mailboxes by their addresses, wherever they live.
//
// Threads   any.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "cluster/queues/traffic.hpp"

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {
class broker;
}

namespace posthorn::cluster {

class address_registry {
public:
  // Until this is called, every lookup finds nothing.
  void attach(const broker& running) noexcept { broker_ = &running; }
  // Returns the port in this node's topology snapshots, which may be a proxy, or null if they contain no such
  // mailbox.
  [[nodiscard]] std::shared_ptr<queue_port> port_at(const mailbox_address& address) const;
  // Returns the queue's current address, which changes when a recovery gives it a new mailbox.
  [[nodiscard]] mailbox_address latest(mailbox_address address) const;
  // Sets further mappings for `latest`: from the ids that mailboxes had before their nodes were replaced, to
  // their current ids.
  void set_successors(std::map<mailbox_id, mailbox_id> by_former_id);

private:
  std::atomic<std::shared_ptr<const std::map<mailbox_id, mailbox_id>>> successors_;
  std::atomic<const broker*> broker_{nullptr};
};

// A label is an address as it is stored with a message of an outbox.
[[nodiscard]] std::string as_label(const mailbox_address& address);
// Returns nullopt if the string is not a label.
[[nodiscard]] std::optional<mailbox_address> address_on(std::string_view label);

}  // namespace posthorn::cluster
