// The plain values of the worker hub share the time, and the effects that its shell applies without the lock.
//
// Threads   plain values. Times are in milliseconds.
#pragma once

#include <deque>
#include <limits>
#include <map>

#include "durable/workers/dispatcher/hub_message.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "mailbox/message/ids.hpp"

namespace posthorn::workers {

inline constexpr std::int64_t never_due = std::numeric_limits<std::int64_t>::max();

struct release_change {
  std::string service{}, from{}, to{};
  bool is_redeploy = false;
};

// These effects take no lock that a caller of `finish` may hold.
struct prompt_effects {
  std::vector<std::shared_ptr<worker_connection>> connections{};  // to be woken
  std::vector<std::shared_ptr<void>> dropped{};                   // their destructors may call the hub
};

struct deferrable_effects {
  std::vector<std::shared_ptr<task_owner>> owners{};                    // to be woken
  std::vector<std::pair<grant_id, std::shared_ptr<journal>>> leases{};  // these tasks wait for `on_lease`
  std::vector<release_change> fallbacks{};
  std::vector<std::string> warnings{};

  [[nodiscard]] bool empty() const noexcept {
    return owners.empty() && leases.empty() && fallbacks.empty() && warnings.empty();
  }
};

struct service_counters {
  std::uint64_t tasks = 0, losses = 0, timeouts = 0, poison = 0;
};

struct hub_effects {
  node_number self{};
  std::int64_t now = 0, date = 0;  // The shell sets these before each call.

  std::deque<hub_message> to_self{};
  std::map<node_number, std::vector<hub_message>> to_others{};
  prompt_effects prompt{};
  deferrable_effects deferrable{};
  std::map<std::string, service_counters, std::less<>> counters{};

  void send(node_number to, hub_message message) {
    if (to == self) return to_self.push_back(std::move(message));
    to_others[to].push_back(std::move(message));
  }
  void notify(const std::shared_ptr<task_owner>& owner, task_event event) {
    if (owner->push(std::move(event))) add_unless_last(deferrable.owners, owner);
  }
  void write(const std::shared_ptr<worker_connection>& connection, item next) {
    if (connection->push(std::move(next))) add_unless_last(prompt.connections, connection);
  }

private:
  template <class T>
  static void add_unless_last(std::vector<T>& all, const T& one) {
    if (all.empty() || all.back() != one) all.push_back(one);
  }
};

}  // namespace posthorn::workers
