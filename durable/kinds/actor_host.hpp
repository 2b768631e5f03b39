// What the mailbox of an actor and the actor of the reminders need from `actor_registry`.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"

#include <memory>
#include <string_view>

namespace posthorn {

class message_handler;
struct queue_port;
struct sleeper;

class actor_host {
public:
  // Returns a handler for the actor's stored state and its current kind, or null if the kind is gone.
  [[nodiscard]] virtual std::unique_ptr<message_handler> make_handler(queue_port& port) = 0;
  // Returns false if the actor has work on its way. `rest` is null unless it has messages. If `removes`, its last records
  // are erased from the store.
  virtual bool go_to_sleep(queue_port& port, const sleeper* rest, bool removes) = 0;
  // Wakes an actor for a place in its kind's window, unless it is awake. Returns null if this node cannot run it.
  virtual std::shared_ptr<queue_port> wake_admitted(std::string_view name) = 0;
  // Begins the epochs and sweeps of the groups that this node has begun to lead.
  virtual void prepare_leads() = 0;
  // Returns false if it has to be called again after a pause.
  [[nodiscard]] virtual bool do_background_work() = 0;

protected:
  ~actor_host() = default;
};

[[nodiscard]] actor_host& host_of(const node_context& node) noexcept;

}  // namespace posthorn
