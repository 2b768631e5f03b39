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
  // Nothing is found before this.
  void attach(const broker& running) noexcept { broker_ = &running; }
  // The port in this node's snapshots, which may be a proxy. Null: they have no such mailbox.
  [[nodiscard]] std::shared_ptr<queue_port> port_at(const mailbox_address& address) const;
  // Gives the address that the queue has by now, since a recovery gives it another mailbox.
  [[nodiscard]] mailbox_address latest(mailbox_address address) const;
  // `latest` also follows these, by the ids that the mailboxes had before their nodes were replaced.
  void set_successors(std::map<mailbox_id, mailbox_id> by_former_id);

private:
  std::atomic<std::shared_ptr<const std::map<mailbox_id, mailbox_id>>> successors_;
  std::atomic<const broker*> broker_{nullptr};
};

// A label is an address as it is stored with a message of an outbox.
[[nodiscard]] std::string as_label(const mailbox_address& address);
// Nothing: this is no label.
[[nodiscard]] std::optional<mailbox_address> address_on(std::string_view label);

}  // namespace posthorn::cluster
