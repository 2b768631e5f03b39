// Runs the calls of an activity.
//
// The activity's queues are mailboxes of durable actors. A call runs on one of the activity's threads while its
// message stays in that mailbox. Then a short turn acknowledges the message and sends the result, or fails as the
// call did. Calls end in any order, so a slow one occupies only its thread.
//
// A call that times out or is abandoned ends at once for its queue. Its thread is asked to stop, and whatever it
// returns later is ignored.
#pragma once

#include "broker/durable/actor_kind.hpp"
#include "broker/problems.hpp"
#include "broker/queues/queue_port.hpp"

#include <boost/asio/thread_pool.hpp>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <exception>
#include <map>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

namespace posthorn {

class crash_log;

struct running_call {
  // fixed before the call starts
  std::weak_ptr<queue_port> queue;
  delivery request;
  std::string type, idempotency_key;
  body_format format = body_format::capnp;
  std::int64_t deadline = 0;  // by the wall clock; 0: none

  std::stop_source stop;
  // The thread that sets `is_decided` first writes the next three, and then sets `has_ended`.
  std::atomic<bool> is_decided{false};
  activity_work::reply reply;
  std::exception_ptr failure;
  std::chrono::nanoseconds took{0};
  std::atomic<bool> has_ended{false};
};

// The threads of one activity on this node. They serve all of its queues that the node leads.
//
// Threads   any. A thread of its own makes the stop requests, because they run the program's callbacks.
class activity_threads {
public:
  activity_threads(node_context& node, activity_work work, std::shared_ptr<crash_log> crashes);

  // Wakes the queue when the call has ended. The call is skipped if it is dropped before a thread is free.
  void start(const std::shared_ptr<running_call>& call);
  // Ends the call with a failure, and does not wake the queue.
  void abandon(running_call& call);
  // Asks the running calls to stop, waits for them, and starts no others.
  void stop();
  // Lists the calls that have exceeded the time limit.
  [[nodiscard]] std::vector<problem> overdue() const;

private:
  using clock = std::chrono::steady_clock;
  struct started_call {
    std::shared_ptr<running_call> call;
    std::string path;
    std::int64_t at = 0;  // by the node's clock for durations
    clock::time_point begun{}, stop_at = clock::time_point::max();
  };

  void run(const std::shared_ptr<running_call>& call);
  void end(running_call& call, activity_work::reply reply, std::exception_ptr failure,
           clock::time_point begun) const;
  void watch(const std::stop_token& until);

  node_context& node_;
  const activity_work work_;
  const std::shared_ptr<crash_log> crashes_;
  mutable std::mutex mutex_;  // guards the next three
  std::map<const running_call*, started_call> started_;
  bool has_news_ = false, is_stopping_ = false;
  std::condition_variable_any news_;
  boost::asio::thread_pool pool_;
  std::jthread watcher_;
};

// The calls of one queue of an activity.
//
// Threads   the actor's.
class queue_calls {
public:
  // `threads` is null on a test node, whose calls run inside their turns.
  explicit queue_calls(std::shared_ptr<activity_threads> threads) : threads_{std::move(threads)} {}
  ~queue_calls();
  queue_calls(const queue_calls&) = delete;
  queue_calls& operator=(const queue_calls&) = delete;

  [[nodiscard]] bool has_threads() const noexcept { return threads_ != nullptr; }
  // Returns null if the message has no call.
  [[nodiscard]] running_call* find(sequence at) const;
  void start(std::shared_ptr<running_call> call);
  // Returns how long the call took.
  std::chrono::nanoseconds erase(sequence at);
  // Abandons the call with the sender and correlation id of this message. Returns true if it was running.
  bool cancel(const envelope& order);
  // Returns true if a recent `cancel` named this request.
  [[nodiscard]] bool is_cancelled(const envelope& request) const;

private:
  const std::shared_ptr<activity_threads> threads_;
  std::map<sequence, std::shared_ptr<running_call>> calls_;
  std::deque<std::string> cancelled_;
};

}  // namespace posthorn
