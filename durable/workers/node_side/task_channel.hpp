// The grants of one actor. It submits their tasks, collects their events, and wakes the actor for them.
//
// Ownership   it finishes its grants when it ends.
// Threads     the actor's.
#pragma once

#include "durable/calls/call.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/remote_turns.hpp"
#include "durable/workers/dispatcher/task_router.hpp"

#include <set>

namespace posthorn::workers {

// The search for a poison message goes by how often it was open in a worker that was lost.
using calls::losses_max;
[[nodiscard]] constexpr isolation isolation_after(unsigned losses) noexcept {
  return losses < 2 ? isolation::none : losses == 2 ? isolation::suspect : isolation::alone;
}

// Returns true for the last event of a task.
[[nodiscard]] constexpr bool is_last(task_event::type what) noexcept {
  return what >= task_event::type::ended;
}
// Returns true if the event is an item of this name.
[[nodiscard]] bool is_item(const task_event& event, std::string_view name);
[[nodiscard]] std::string invalid_result(const invalid_item& why);

class task_channel {
public:
  explicit task_channel(remote_context context);
  ~task_channel() { close(); }
  task_channel(const task_channel&) = delete;
  task_channel& operator=(const task_channel&) = delete;

  [[nodiscard]] const served_kind& kind() const noexcept { return *actor.kind->served; }
  // Returns the state that tasks carry.
  [[nodiscard]] const actor_state& state() const noexcept {
    return loaded != nullptr ? *loaded : actor.state;
  }
  [[nodiscard]] item new_task(std::string_view what) const;
  [[nodiscard]] task_spec new_spec(lane in) const;
  // Adds the size of the bodies to the cost.
  [[nodiscard]] grant_id submit(task_spec spec, item task);
  [[nodiscard]] grant_id watch(std::uint64_t generation);
  // Answers a read with what `fill` adds, or with the error that it throws.
  void answer(const task_event& read, const std::function<void(item&)>& fill);
  // Sets the grant to 0, which it may be already.
  void finish(grant_id& grant);
  void close();
  // They may include events of grants that are finished by now.
  [[nodiscard]] std::vector<task_event> take_events();
  [[nodiscard]] bool empty() const noexcept { return grants_.empty(); }
  // The cause is `with_tasks` if it has any, and `stopped` if it only watches.
  [[nodiscard]] remote_turns::wait waits(wait_cause with_tasks) const;
  // Counts a poison message, and returns the reason to give.
  [[nodiscard]] std::string report_poison();

  const remote_context actor;
  const std::shared_ptr<task_router> router;
  actor_state* loaded = nullptr;  // see `state_loader`

private:
  class inbox;

  const std::shared_ptr<inbox> inbox_;
  std::set<grant_id> grants_;
  std::vector<grant_id> watches_;  // among `grants_`
};

}  // namespace posthorn::workers
