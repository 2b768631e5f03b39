// Carries the attempts of one activity, or of one workflow's local steps, on threads of this node. They serve all of its actors
// that the node leads.
//
// An attempt that times out ends at once for its call. Its thread is asked to stop, and its result is ignored.
//
// Threads   any. A thread of its own makes the stop requests, because they run the program's callbacks.
#pragma once

#include "broker/telemetry/problems.hpp"
#include "durable/activities/running_call.hpp"

#include <boost/asio/thread_pool.hpp>

#include <condition_variable>
#include <deque>
#include <map>
#include <optional>
#include <thread>
#include <vector>

namespace posthorn {

class crash_log;

// Runs the code of an attempt on this thread, and returns how it has ended.
[[nodiscard]] calls::attempt_end run_attempt(running_call& call, const activity_work& work,
                                             const queue_port& queue, const crash_log& crashes);

class activity_threads final : public calls::carrier {
public:
  activity_threads(node_context& node, activity_work work, std::shared_ptr<crash_log> crashes);

  // Call it before `start`. It does nothing after the first time, and throws if the system has no threads left.
  void start_threads();
  void start(const std::shared_ptr<running_call>& call);
  void ask_to_stop(const calls::attempt& which) override;
  void drop(const calls::attempt& which) override { ask_to_stop(which); }
  // Asks the running attempts to stop, waits for them, and starts no others.
  void stop();
  // Returns true if a thread is inside an attempt of the call with this `name_of_call`.
  [[nodiscard]] bool is_running(const std::string& call) const;
  // Lists the attempts that have exceeded the time limit, and silent local steps that keep all others waiting.
  [[nodiscard]] std::vector<problem> overdue(std::int64_t now) const;

private:
  using clock = std::chrono::steady_clock;
  struct started_call {
    std::shared_ptr<running_call> call;
    std::string path;
    clock::time_point begun{}, stop_at = clock::time_point::max();
    std::chrono::milliseconds heartbeat_timeout{0};
    bool is_unwanted = false;

    [[nodiscard]] clock::time_point due() const;
  };

  // Releases the lock.
  void wake_thread(std::unique_lock<std::mutex>& lock);
  void run_waiting();
  void run(const std::shared_ptr<running_call>& call);
  void report(running_call& call, calls::attempt_end how, calls::attempt::code_state code,
              clock::time_point begun) const;
  [[nodiscard]] bool await_lease(journal& writes, const running_call& call);
  void time_out(const started_call& started, clock::time_point now) const;
  void watch(const std::stop_token& until);

  node_context& node_;
  const activity_work work_;
  const std::shared_ptr<crash_log> crashes_;
  mutable std::mutex mutex_;  // guards the next five, and the start of the threads
  std::deque<std::weak_ptr<running_call>> waiting_;
  bool is_waking_ = false;  // A thread is about to take the waiting calls.
  std::map<const calls::attempt*, started_call> started_;
  bool has_news_ = false, is_stopping_ = false;
  std::condition_variable_any news_;
  std::optional<boost::asio::thread_pool> pool_;
  std::jthread watcher_;
};

}  // namespace posthorn
