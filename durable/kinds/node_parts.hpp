// The parts of a node that all durable actors share. `actor_registry` owns them.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"

#include <memory>
#include <string>

namespace posthorn {

class change_filter;
class crash_log;
class failed_attempts;
class kind_sweeps;
class shared_scheduler;
struct queue_port;
struct reminder_port;
namespace control {
class control_hub;
}
namespace permits {
class permit_keeper;
}
namespace states {
class letter_eraser;
}
namespace workers {
class worker_hub;
}

[[nodiscard]] const std::shared_ptr<workers::worker_hub>& worker_hub_of(const node_context& node) noexcept;
[[nodiscard]] control::control_hub& controls_of(const node_context& node) noexcept;
[[nodiscard]] change_filter& changes_of(const node_context& node) noexcept;
[[nodiscard]] permits::permit_keeper& permits_of(const node_context& node) noexcept;
[[nodiscard]] const std::shared_ptr<crash_log>& crash_log_of(const node_context& node) noexcept;
[[nodiscard]] failed_attempts& step_failures_of(const node_context& node) noexcept;
[[nodiscard]] states::letter_eraser& letter_eraser_of(const node_context& node) noexcept;
[[nodiscard]] const kind_sweeps& sweeps_of(const node_context& node) noexcept;
[[nodiscard]] reminder_port& reminders_of(const node_context& node) noexcept;
[[nodiscard]] shared_scheduler& scheduler_of(const node_context& node) noexcept;

// The mailbox of a client's replies never sleeps. Its name begins with "clients/", which is not a kind.
void add_client_mailbox(const node_context& node, const std::string& name, std::shared_ptr<queue_port> port);
// Returns null if there is no such mailbox.
std::shared_ptr<queue_port> remove_client_mailbox(const node_context& node, const std::string& name);

}  // namespace posthorn
