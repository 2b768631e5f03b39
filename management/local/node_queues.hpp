// The queues of this node, as the management API shows them: read from the broker's snapshots and counters, without waiting.
//
// Mailboxes of durable actors are among them while the actor is awake, or when they are bound to an exchange.
//
// Threads   any, several at a time.
#pragma once

#include "broker/broker.hpp"
#include "management/views/broker_view.hpp"

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// See http::broker_view.
[[nodiscard]] std::optional<http::broker_view::listed_queues> list_queues(
    broker& running, const std::string& node_name, std::optional<std::string_view> vhost,
    const http::broker_view::range& which);
[[nodiscard]] std::optional<http::queue_summary> show_queue(broker& running, const std::string& node_name,
                                                            std::string_view vhost, std::string_view name);

// Adds up the queues, exchanges, consumers and messages of all virtual hosts. The mailboxes of durable actors do not count as
// queues, but their messages do.
// Adds up the queues of the virtual hosts that `is_seen` accepts, or of all if it is null.
void add_queue_totals(broker& running, const std::function<bool(std::string_view vhost)>& is_seen,
                      http::node_summary& out);

// Those of one virtual host, and how fast they change.
[[nodiscard]] http::vhost_totals_summary totals_of_vhost(broker& running, std::string_view vhost);

}  // namespace posthorn
