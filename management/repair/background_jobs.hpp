// A background job (an "errand") is work for an operator that reads a lot or waits for actors. Each runs on
// its own thread, so that neither an actor nor the HTTP server ever waits for it. No thread exists while
// there is no job.
//
// Threads   any.
// Limits    `count_max` at a time; further ones are rejected.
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
  // Returns when all jobs have ended. No job starts after that.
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
  static constexpr std::chrono::milliseconds stop_delay{50};  // a waiting job notices `stop` within this time

  std::mutex mutex_;
  std::list<std::future<void>> running_;
  std::atomic<bool> is_stopping_{false};
};

}  // namespace posthorn
