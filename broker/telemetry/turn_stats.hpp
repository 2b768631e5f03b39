// The stats of one durable actor's turns since it woke, and its timers. Other threads read them without
// sending the actor a message.
//
// Threads   its actor writes; anyone reads.
#pragma once

#include "broker/interfaces/timer_change.hpp"

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace posthorn {

class turn_stats {
public:
  std::atomic<std::int64_t> last_at{0};  // by the node's clock; 0: it has had no turn
  std::atomic<std::uint64_t> failures{0};

  void on_timer_changed(const timer_change& change) {
    if (!timers_.load()) timers_ = std::make_shared<timer_list>();
    const auto list = timers_.load();
    const std::lock_guard guard{list->mutex};
    list->all.erase(change.name);
    if (change.message) list->all.emplace(change.name, change);
  }
  // The timer was set earlier, and its message is being handled now.
  void on_timer_taken(const due_timer& taken) {
    const auto list = timers_.load();
    const std::lock_guard guard{list->mutex};
    auto& timer = list->all.at(taken.timer);
    timer.due = taken.due + timer.period;
    if (timer.period == 0) list->all.erase(taken.timer);
  }
  void clear_timers() { timers_ = std::shared_ptr<timer_list>{}; }

  [[nodiscard]] std::vector<timer_change> timers() const {
    std::vector<timer_change> out;
    const auto list = timers_.load();
    if (!list) return out;
    const std::lock_guard guard{list->mutex};
    for (const auto& [name, timer] : list->all) out.push_back(timer);
    return out;
  }

private:
  struct timer_list {
    std::mutex mutex;
    std::map<std::string, timer_change, std::less<>> all;
  };
  std::atomic<std::shared_ptr<timer_list>> timers_;  // most actors never have one
};

}  // namespace posthorn
