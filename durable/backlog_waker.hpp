// Applies the decisions of the scheduler that take time: it finds the actors that have messages in the store, and wakes sleepers.
//
// Ownership   a part of the actor of the reminders.
// Threads     that actor's.
#pragma once

#include "broker/node_context.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/workers/dispatcher/task_router.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

namespace posthorn {

class backlog_waker {
public:
  // `on_change` is called on any thread when the workers of a kind with sleepers have changed.
  backlog_waker(node_context& node, std::function<void()> on_change);

  // Reads the next page of the store, and erases entries of groups that other nodes lead. Returns true if it has more to do.
  [[nodiscard]] bool update_list();
  // Evicts the actors whose time is over. Call it once before each `wake_sleepers`.
  void on_time();
  void wake_sleepers();
  // While a backlog drains, the store's log moves to the tables in small steps. All commits wait for such a step.
  void keep_log_short(bool has_due_reminders);

private:
  struct service_watch {
    std::uint64_t generation = 0;
    workers::grant_id grant = 0;
  };

  [[nodiscard]] bool scan_page();
  [[nodiscard]] kind_supply supply_of(const std::string& service);
  void wake(const sleeper& chosen);

  node_context& node_;
  const std::shared_ptr<workers::task_owner> listener_;
  std::map<std::string, service_watch> watches_;
  std::vector<std::pair<std::string, std::string>> kinds_;  // see `actor_scheduler::on_time`
};

}  // namespace posthorn
