// The state and services that the parts of a partition's actor share.
//
// Threads   the actor's.
#pragma once

#include "broker/kafka/mailbox_call.hpp"
#include "mailbox/kafka/partition_log.hpp"

#include <functional>
#include <map>
#include <memory>
#include <string>

namespace posthorn::kafka {

class partition_context {
public:
  partition_context(queue_port& of, partition_log committed);
  ~partition_context();
  partition_context(const partition_context&) = delete;
  partition_context& operator=(const partition_context&) = delete;

  // The time in which arrivals are stored. Replicas agree on it, and setting the wall clock does not change it.
  [[nodiscard]] std::int64_t time() const { return node.now() + time_ahead(); }
  // Adding this to a time of the node's clock for durations gives such a time.
  [[nodiscard]] std::int64_t time_ahead() const noexcept { return node.clock.shared_ahead(); }

  // Runs `job` on a reader thread, where it must not touch the actor. `then` gets its result in a later step of the
  // actor, unless this object is gone by then. If the job throws, that step throws.
  template <class Job, class Then>
  void in_background(Job job, Then then) {
    post_job([work = std::move(job), next = std::move(then)]() mutable -> std::function<void()> {
      return [outcome = work(), last = std::move(next)]() mutable { last(std::move(outcome)); };
    });
  }
  // Returns a function for any thread. It runs its argument in a later step of the actor, unless this object is gone.
  [[nodiscard]] std::function<void(std::function<void()>)> executor() const;
  // Does nothing unless the call is the result of a job.
  static void continue_after_job(mailbox_call& finished);

  // Lists and logs a problem of the partition. An empty reason ends the problem of that subject.
  void report(const std::string& subject, const std::string& reason);
  void warn(const std::string& text) const;
  // Returns the actor's path, or an empty string if its virtual host is gone.
  [[nodiscard]] std::string path() const;

  queue_port& port;
  node_context& node;
  const std::string topic;
  partition_log log;
  // These two follow the topology.
  topic_settings settings;
  std::string vhost_name;

private:
  void post_job(std::function<std::function<void()>()> job);

  const std::shared_ptr<void> lifetime_ = std::make_shared<bool>();
  std::string path_;
  std::map<std::string, std::string> problems_;
};

}  // namespace posthorn::kafka
