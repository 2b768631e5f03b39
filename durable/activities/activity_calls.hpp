// Runs the calls of an activity.
//
// The activity's queues are mailboxes of durable actors. A call runs on one of the activity's threads while its
// message stays in that mailbox. Then a short turn acknowledges the message and sends the result, or fails as the
// call did. Calls end in any order, so a slow one occupies only its thread.
// If workers run the function, `remote_calls` takes the place of the threads.
//
// A call that times out or is abandoned ends at once for its queue. Its thread is asked to stop, and whatever it
// returns later is ignored.
//
// A cancellation overtakes the waiting calls by its priority. Its turn stores it in the actor's map "cancelled", and
// the call is dropped when it reaches the front of the mailbox.
#pragma once

#include "broker/interfaces/requests.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/telemetry/problems.hpp"
#include "durable/activities/call_heartbeat.hpp"
#include "durable/activities/stored_calls.hpp"
#include "durable/controls/limits/permits.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/kinds/call_options.hpp"
#include "durable/turns/remote_calls.hpp"

#include <boost/asio/thread_pool.hpp>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <exception>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>
#include <typeinfo>
#include <vector>

namespace posthorn {

// Describes an exception of an activity. The exception itself stays on its thread: KJ aborts if another thread
// destroys one of its own.
struct attempt_failure : std::runtime_error {
  explicit attempt_failure(const std::string& why, const std::type_info* type)
      : runtime_error{why}, thrown{type} {}
  const std::type_info* thrown;  // null if it was not a std::exception
};

class actor_entries;
class crash_log;

// Returns a short name for a call or its cancellation, made from the sender and the correlation id.
[[nodiscard]] std::string name_of_call(const envelope& message);
[[nodiscard]] std::string name_of_call(std::string_view caller, std::string_view correlation);
// Returns when a run stops waiting for a call that it has cancelled.
[[nodiscard]] std::int64_t end_of_wait(std::int64_t cancelled_at, std::chrono::milliseconds time_limit);
// Returns the same in the turn of a cancellation. Tells the run, if its program knows another time limit or none.
std::int64_t announce_time_limit(raw_turn& turn, const requests::options& cancellation);

// Makes an actor check its calls, unless it has ended.
void wake_queue(const std::weak_ptr<queue_port>& queue);

// One delivery of a call. Its `ticket` is empty unless it has waited for a permit.
struct running_call : limited_call, std::enable_shared_from_this<running_call> {
  enum class stage : std::uint8_t {
    undecided,  // It waits for the claim of its permit, or for the lease.
    started,
    // The others have no attempt.
    skipped,    // The turn rejects, drops or keeps the message.
    waiting,    // The turn asks for a permit.
    invalid,    // The turn rejects its options.
    exhausted,  // It had used its attempts before a restart.
    dropped,    // It is the offer for a call that was cancelled.
  };
  struct progress {
    std::int64_t at = 0;  // by the wall clock
    std::string text{};
  };

  // Any thread may call it. Without a text, the progress stays the same.
  void on_heartbeat(std::optional<std::string_view> text);
  // Returns the last heartbeat, which then counts as stored.
  [[nodiscard]] progress take_progress(std::int64_t now);

  // used only by the actor
  stage is = stage::undecided;
  std::int64_t next_save_at = 0;
  std::uint64_t grant = 0;  // of its current task for a worker; 0: none
  bool is_poison = false;   // It has ended too many workers, and is not retried.

  // fixed before the call starts
  std::weak_ptr<queue_port> queue;
  std::shared_ptr<std::atomic<bool>> is_queue_woken;  // see `queue_calls::is_woken`
  std::string activity, type, earlier_progress, traceparent;
  std::function<void(std::optional<std::string_view>)> send_heartbeat;  // null except in a worker
  call_options options;
  std::shared_ptr<permits::permit> permit;  // is released when both the turn and the thread have ended
  body_format format = body_format::capnp;
  std::int64_t deadline = 0;  // by the wall clock; 0: none

  std::stop_source stop;
  // The thread that sets `is_decided` first writes the next three, and then sets `has_ended`.
  std::atomic<bool> is_decided{false};
  activity_work::reply reply;
  std::exception_ptr failure;
  std::chrono::nanoseconds took{0};
  std::atomic<bool> has_ended{false};

  std::atomic<std::chrono::steady_clock::time_point> alive_at{};
  std::atomic<bool> is_unsaved{false};
  std::mutex progress_mutex;  // guards the next one
  progress last_progress;
};

// The threads of one activity on this node. They serve all of its queues that the node leads.
//
// Threads   any. A thread of its own makes the stop requests, because they run the program's callbacks.
class activity_threads {
public:
  activity_threads(node_context& node, activity_work work, std::shared_ptr<crash_log> crashes);

  // Wakes the queue when the call has ended. The call is skipped if it is dropped before a thread is free.
  void start(const std::shared_ptr<running_call>& call);
  // Ends the call with a failure, and does not wake the queue. Returns false if it had ended.
  bool abandon(running_call& call);
  // Asks the running calls to stop, waits for them, and starts no others.
  void stop();
  // Returns true if a thread is inside an attempt of this call, even one that has timed out or was abandoned.
  [[nodiscard]] bool is_running(const std::string& call) const;
  // Lists the calls that have exceeded the time limit.
  [[nodiscard]] std::vector<problem> overdue() const;

private:
  using clock = std::chrono::steady_clock;
  struct started_call {
    std::shared_ptr<running_call> call;
    std::string path;
    std::int64_t at = 0;  // by the node's clock for durations
    clock::time_point begun{}, stop_at = clock::time_point::max();
    std::chrono::milliseconds heartbeat_timeout{0};

    [[nodiscard]] clock::time_point due() const;
  };

  // Releases the lock.
  void wake_thread(std::unique_lock<std::mutex>& lock);
  void run_waiting();
  void run(const std::shared_ptr<running_call>& call);
  void end(running_call& call, activity_work::reply reply, std::exception_ptr failure,
           clock::time_point begun) const;
  [[nodiscard]] bool await_lease(journal& writes, const running_call& call);
  void time_out(const started_call& started, clock::time_point now) const;
  void watch(const std::stop_token& until);

  node_context& node_;
  const activity_work work_;
  const std::shared_ptr<crash_log> crashes_;
  mutable std::mutex mutex_;  // guards the next five
  std::deque<std::weak_ptr<running_call>> waiting_;
  bool is_waking_ = false;  // A thread is about to take the waiting calls.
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
  // Without `threads` and `remote`, the calls run inside their turns, as on a test node.
  queue_calls(std::shared_ptr<activity_threads> threads, std::unique_ptr<remote_calls> remote,
              actor_entries& entries)
      : stored{entries}, threads_{std::move(threads)}, remote_{std::move(remote)}, entries_{entries} {}
  ~queue_calls();
  queue_calls(const queue_calls&) = delete;
  queue_calls& operator=(const queue_calls&) = delete;

  [[nodiscard]] bool runs_outside_turns() const noexcept { return threads_ || remote_; }
  [[nodiscard]] remote_calls* remote() const noexcept { return remote_.get(); }
  // Returns null if the message has no call.
  [[nodiscard]] running_call* find(sequence at) const;
  running_call& add(sequence at, std::shared_ptr<running_call> call) {
    return *(calls_[at] = std::move(call));
  }
  // Removes the call for its turn. Returns null if the message has none.
  [[nodiscard]] std::shared_ptr<running_call> take(sequence at);
  void start(running_call& call, std::uint64_t kinds_version);
  // Takes back the attempts that wait for a worker, so that their calls are `undecided` again.
  void withdraw_all();
  // Removes a call that waits for a worker. Returns false if it is running or has ended.
  [[nodiscard]] bool withdraw(sequence at);
  // Returns false if no attempt of the call was running.
  bool abandon(running_call& call);
  // The last heartbeat of an attempt that has not succeeded is stored at once.
  void keep_progress(std::shared_ptr<running_call> call);
  // Returns a call whose heartbeat has to be stored now, or null.
  [[nodiscard]] std::shared_ptr<running_call> next_unsaved(std::int64_t now);
  [[nodiscard]] std::optional<std::int64_t> next_due() const;
  [[nodiscard]] std::size_t long_call_count() const;
  // Abandons the call with the sender and correlation id of this message. Returns true if it was running.
  bool cancel(const envelope& order);
  // Keeps the cancellation beyond `on_cancel_taken`, as part of its turn.
  void record_cancellation(const delivery& order, const mailbox& box);
  void on_cancel_taken(const envelope& order) { cancelled_.erase(name_of_call(order)); }
  // Call it when no call waits. Returns false if none were recorded.
  bool erase_cancellations();
  [[nodiscard]] bool is_cancelled(const envelope& request) const;
  [[nodiscard]] bool is_running(const envelope& request) const {
    if (remote_) return remote_->is_running(name_of_call(request));
    return threads_ && threads_->is_running(name_of_call(request));
  }

  // True while the journal will wake the queue when it has its lease again.
  const std::shared_ptr<std::atomic<bool>> awaits_lease = std::make_shared<std::atomic<bool>>(false);
  // True from the end of a call until the queue checks its calls, so that calls which end together wake it once.
  const std::shared_ptr<std::atomic<bool>> is_woken = std::make_shared<std::atomic<bool>>(false);
  stored_calls stored;
  std::optional<limited_call> dying;  // from the mark of its dead letter until the reply
  bool has_warned = false;            // of progress that it cannot store

private:
  [[nodiscard]] bool has_records() const;

  const std::shared_ptr<activity_threads> threads_;
  const std::unique_ptr<remote_calls> remote_;
  actor_entries& entries_;
  std::map<sequence, std::shared_ptr<running_call>> calls_;
  std::vector<std::shared_ptr<running_call>> ended_unsaved_;
  std::set<std::string> cancelled_;          // by cancellations that wait for their turn
  mutable std::optional<bool> has_records_;  // nullopt until the store was read
  std::size_t recorded_count_ = 0;
};

}  // namespace posthorn
