// Scheduled delivery: a publish with the header `x-scheduled-delay` waits in its virtual host's scheduler, and is
// routed through its own exchange when it is due. The scheduler is a delayed exchange (stateful_exchange.hpp) that
// the first such publish declares.
//
// Threads   any.
#pragma once

#include "broker/queues/vhost.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/delayed.hpp"

#include <optional>
#include <vector>

namespace posthorn {

inline constexpr std::string_view scheduler_exchange = "posthorn.scheduled";
// Returns false for another kind of exchange that a client has declared under that name.
[[nodiscard]] bool is_scheduler(const exchange_definition& exchange) noexcept;
[[nodiscard]] declare_exchange scheduler_declaration();
// Returns the scheduler's mailbox, or null if it is not declared.
[[nodiscard]] queue_ptr find_scheduler(const vhost_port& vhost);

[[nodiscard]] inline bool is_scheduled(std::span<const std::byte> properties) {
  return has_headers(properties) && scheduled_delay_of(properties) > 0;
}

// Replaces routing for a publish that `is_scheduled`: appends the scheduler's entry (late_mailbox.hpp).
[[nodiscard]] std::optional<refusal> route_scheduled(const vhost_port& vhost, std::vector<queue_ptr>& out);

}  // namespace posthorn
