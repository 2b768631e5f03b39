// The actor of the durable reminders: when one is due, its message goes to its actor's mailbox in the transaction that
// takes it off the list, or sets it anew. In a cluster, it leaves those alone whose group another node leads.
// A periodic reminder has at most one message in the mailbox.
//
// It also wakes the actors that sleep with messages, and drives the registry's background work, such as the building of indexes.
//
// Owns      nothing: the store has the reminders.
// Receives  look_at_reminders  from whoever set one, and from the scheduler; reminders_moved from a journal
//           leads_changed      from the registry, when its kinds or the groups that it leads have changed
// Sends     write_batch        to the journals of the actors, and waits for all before it looks again
#pragma once

#include "actors/supervisor.hpp"
#include "broker/node_context.hpp"

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <variant>
#include <vector>

namespace posthorn {

struct look_at_reminders {};
struct leads_changed {};
struct reminders_moved {
  std::uint64_t batch = 0;
};
using reminder_message = std::variant<look_at_reminders, leads_changed, reminders_moved>;
class reminder_logic;

struct reminder_port : std::enable_shared_from_this<reminder_port> {
  static constexpr const char* kind = "posthorn.reminders";

  explicit reminder_port(node_context& node);
  ~reminder_port();
  void post(reminder_message message);
  // Returns a function that posts `look_at_reminders`, and does not keep the port alive.
  [[nodiscard]] std::function<void()> waker();
  [[nodiscard]] reminder_logic& logic() noexcept { return *state; }

  // A replicated actor calls this before it writes these timers, and keeps the result until they are written. Meanwhile their
  // earlier versions in the store do not come due, for that would take the new ones off the list.
  using timer_list = std::shared_ptr<const std::vector<timer_write>>;
  [[nodiscard]] timer_list announce(std::vector<timer_write> timers);
  // The actor holds this from reading the store until it has handed over its batches.
  std::mutex announced_mutex;
  std::vector<timer_list> announced;

  inbox<reminder_message> in;
  actor_status status;
  std::unique_ptr<reminder_logic> state;  // its actor's
};

[[nodiscard]] child_definition reminders_child(node_context& node,
                                               const std::shared_ptr<reminder_port>& port);

}  // namespace posthorn
