// A virtual host has two mailboxes that their first message declares: the scheduler (scheduled_delivery.hpp) and the
// queue of kept messages (broker/queues/dead_letters/kept_queue.hpp). Publishers address the *entry* of such a mailbox,
// a pseudo queue with a forwarding port that exists from the start.
//
// Threads   any.
#pragma once

#include "broker/queues/vhost.hpp"

#include <cstddef>
#include <memory>
#include <string_view>

namespace posthorn {

struct late_mailbox {
  std::string_view name;
  // Returns null if it is not declared.
  queue_ptr (*find)(const vhost_port& vhost);
  // Adds its declaration, unless the cluster does not allow it yet.
  void (*declare)(const node_context& node, import_topology& into);
  // Counts messages that go to it.
  void (*count)(node_context& node, std::size_t messages);
};

// Sets `scheduler` and `keeper` of the port.
void make_late_entries(node_context& node, const std::shared_ptr<vhost_port>& vhost);
// Returns null unless `queue` is an entry.
[[nodiscard]] const late_mailbox* late_mailbox_behind(const queue_definition& queue) noexcept;

}  // namespace posthorn
