// The one durable timer that ends an actor: it forgets a living actor after its kind's `forget_after`, and
// removes a forgotten one when its deduplication records are no longer needed.
//
// Threads   the actor's. Times are by the node's clock for durations, in milliseconds.
#pragma once

#include "durable/kinds/actor_command.hpp"
#include "persist/tables/actor_records.hpp"

#include <chrono>
#include <optional>
#include <string>

namespace posthorn {

class forget_timer {
public:
  static constexpr std::string_view name = "posthorn.forget";
  // A replicated mailbox must recognise a publish that another node sends again. No node does that later than
  // half of this time: see cluster/failover/group_proxy.cpp.
  static constexpr std::chrono::milliseconds replicated_retention{60'000};

  // `path` outlives it.
  forget_timer(node_context& node, const std::string& path) : node_{node}, path_{path} {}

  // A living actor has had a turn.
  void on_turn(atomic_writes& to, std::int64_t now, std::chrono::milliseconds forget_after);
  void on_forgotten(atomic_writes& to, std::int64_t now, std::int64_t removable_at);
  // Sets the timer that has just fired again.
  void repeat(atomic_writes& to, std::int64_t due, const order_text& what);

  // Returns true if the timer is set. A message from it is then outdated.
  [[nodiscard]] bool is_set(std::int64_t now) const;
  [[nodiscard]] bool is_removable(std::int64_t now) const noexcept {
    return removable_at_ && *removable_at_ <= now;
  }

private:
  node_context& node_;
  const std::string& path_;
  std::int64_t due_ = 0;  // 0 if it was not set since the actor woke
  std::optional<std::int64_t> removable_at_;
};

}  // namespace posthorn
