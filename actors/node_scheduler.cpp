#include "actors/node_scheduler.hpp"

#include "actors/fair_sharing.hpp"
#include "actors/node_clock.hpp"
#include "actors/woken_together.hpp"

#include <caf/action.hpp>
#include <caf/actor_system.hpp>
#include <caf/detail/thread_safe_actor_clock.hpp>
#include <caf/scheduler/coordinator.hpp>

#include <algorithm>
#include <condition_variable>
#include <map>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

// Waiting does not count sleep, so that the clock is looked at so often while there is something to wait for.
constexpr auto look_interval = std::chrono::seconds{1};

// Replaces CAF's own actor of the same kind, whose thread is never started.
class boottime_clock final : public caf::detail::thread_safe_actor_clock {
public:
  time_point now() const noexcept override { return time_point{time_since_boot()}; }

  caf::disposable schedule_periodically(time_point first_run, caf::action what,
                                        duration_type period) override {
    std::vector<entry> gone;  // ends after the lock: an actor may end with it
    bool is_next = false;
    {
      const std::lock_guard guard{mutex_};
      is_next = entries_.empty() || first_run < entries_.begin()->first;
      entries_.emplace_hint(entries_.end(), first_run, entry{what, period});
      if (entries_.size() > cleared_at_) clear(gone);
    }
    if (is_next) changed_.notify_one();
    return std::move(what).as_disposable();
  }

  void start(caf::actor_system& system) {
    thread_ = system.launch_thread("posthorn.clock", [this] { run(); });
  }
  void stop() {
    {
      const std::lock_guard guard{mutex_};
      stopping_ = true;
    }
    changed_.notify_one();
    thread_.join();
  }

private:
  struct entry {
    caf::action what;
    duration_type period;
  };

  void run() {
    std::unique_lock lock{mutex_};
    std::vector<entry> due, again;
    while (!stopping_) {
      const auto at = now();
      while (!entries_.empty() && entries_.begin()->first <= at) {
        due.push_back(std::move(entries_.begin()->second));
        entries_.erase(entries_.begin());
      }
      if (!due.empty()) {
        lock.unlock();
        for (const woken_together actors; auto& e : due) {
          const bool has_run = e.what.run() == caf::action::transition::success;
          if (has_run && e.period.count() > 0) again.push_back(std::move(e));
        }
        due.clear();
        lock.lock();
        // Those that were missed come once.
        for (auto& e : again) entries_.emplace(at + e.period, std::move(e));
        again.clear();
      } else if (entries_.empty()) {
        changed_.wait(lock);
      } else {
        changed_.wait_for(lock, std::min<duration_type>(entries_.begin()->first - at, look_interval));
      }
    }
  }

  // An answer that came in time leaves its time limit behind.
  void clear(std::vector<entry>& gone) {
    for (auto at = entries_.begin(); at != entries_.end();) {
      if (at->second.what.disposed()) {
        gone.push_back(std::move(at->second));
        at = entries_.erase(at);
      } else {
        ++at;
      }
    }
    cleared_at_ = std::max<std::size_t>(1024, 2 * entries_.size());
  }

  std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  std::multimap<time_point, entry> entries_;
  std::size_t cleared_at_ = 1024;
  bool stopping_ = false;

  std::thread thread_;
};

class node_scheduler final : public caf::scheduler::coordinator<fair_sharing> {
public:
  using coordinator::coordinator;

  static void add_module_options(caf::actor_system_config&) {}
  static caf::actor_system::module* make(caf::actor_system& system, caf::detail::type_list<>) {
    return new node_scheduler{system};
  }

protected:
  void start() override {
    clock_.start(system());
    coordinator::start();
  }
  void stop() override {
    coordinator::stop();
    clock_.stop();
  }
  caf::detail::thread_safe_actor_clock& clock() noexcept override { return clock_; }

private:
  boottime_clock clock_;
};

}  // namespace

void use_node_scheduler(caf::actor_system_config& config) { config.load<node_scheduler>(); }

}  // namespace posthorn
