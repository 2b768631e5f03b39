// Runs the calls of an activity that is part of a service.
//
// The activity has one queue per shard, which is the mailbox of a durable actor. A call runs on one of the
// activity's threads while its message stays in that mailbox. Then a short turn acknowledges the message and
// sends the result, or fails as the call did. Calls end in any order, so a slow one occupies only its thread.
#pragma once

#include "broker/durable/actor_kind.hpp"
#include "broker/problems.hpp"
#include "broker/queues/queue_port.hpp"

#include <boost/asio/thread_pool.hpp>

#include <atomic>
#include <chrono>
#include <exception>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace posthorn {

class crash_log;

struct running_call {
  // fixed before the call starts
  std::weak_ptr<queue_port> queue;
  delivery request;
  std::string type, idempotency_key;
  body_format format = body_format::capnp;

  // The activity's thread writes these before it sets `has_ended`.
  activity_work::reply reply;
  std::exception_ptr failure;
  std::chrono::nanoseconds took{0};
  std::atomic<bool> has_ended{false};
};

// The threads of one activity on this node. They serve all of its queues that the node leads, and each queue
// starts at most as many calls as there are threads.
//
// Threads   any.
class activity_threads {
public:
  activity_threads(node_context& node, activity_work work, std::shared_ptr<crash_log> crashes);

  // Wakes the queue when the call has ended. The call is skipped if its queue closes before a thread is free.
  void start(const std::shared_ptr<running_call>& call);
  // Waits for the running calls, and starts no others.
  void stop();
  // Lists the calls that have exceeded the time limit.
  [[nodiscard]] std::vector<problem> overdue() const;

private:
  struct started_call {
    std::string path;
    std::int64_t at = 0;  // by the node's clock for durations
  };

  void run(running_call& call);

  node_context& node_;
  const activity_work work_;
  const std::shared_ptr<crash_log> crashes_;
  mutable std::mutex mutex_;  // guards `started_`
  std::map<const running_call*, started_call> started_;
  boost::asio::thread_pool pool_;
};

}  // namespace posthorn
