// An errand is work for an operator that reads much or waits for actors. Each runs on a thread of its own, so that neither
// an actor nor the HTTP server ever waits for it, and there is no such thread while nobody asks.
//
// Threads   any.
// Limits    `count_max` at a time; further ones are refused.
#pragma once

#include "base/result.hpp"

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <future>
#include <list>
#include <memory>
#include <mutex>
#include <utility>

namespace posthorn {

class background_jobs {
public:
  static constexpr std::size_t count_max = 32;

  background_jobs() = default;
  ~background_jobs() { stop(); }
  background_jobs(const background_jobs&) = delete;
  background_jobs& operator=(const background_jobs&) = delete;

  [[nodiscard]] result<void> start(std::function<void()> errand);
  // Returns when all have ended. None starts after that.
  void stop();

  // Calls `ask` with a function that takes the answer on any thread, and waits for that answer.
  template <class T, class Ask>
  [[nodiscard]] result<T> await(const Ask& ask) const {
    const auto promise = std::make_shared<std::promise<result<T>>>();
    auto answer = promise->get_future();
    ask([promise](result<T> given) { promise->set_value(std::move(given)); });
    for (std::chrono::milliseconds waited{}; waited < answer_time_max; waited += stop_delay) {
      if (is_stopping_) return overloaded("the node is stopping");
      if (answer.wait_for(stop_delay) == std::future_status::ready) return answer.get();
    }
    return overloaded(
        "there was no reply for a minute, and the last step may still take effect: see `posthorn status`");
  }

private:
  static constexpr std::chrono::milliseconds answer_time_max{60'000};
  static constexpr std::chrono::milliseconds stop_delay{50};  // an errand that waits notices `stop` so soon

  std::mutex mutex_;
  std::list<std::future<void>> running_;
  std::atomic<bool> is_stopping_{false};
};

}  // namespace posthorn
