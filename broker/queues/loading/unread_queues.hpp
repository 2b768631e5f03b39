// Reads the queues that were left unread at the start of a large store, while the node serves clients. Queues
// that clients wait for are read first, interleaved. A queue with damaged messages stops, and the node keeps
// running (ADR 20).
//
//   unread --its last slice is read, and the resulting erasures are committed--> read
//          --a message is damaged--> damaged, until the queue is deleted
//
// Owns      a thread, which ends with the last queue, and the progress of each queue.
// Threads   `add`, `start` and `stop` on the thread that starts and stops the node; all else on any.
// Limits    messages for an unread queue wait with its actor, within the node's budget for publishes.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "persist/store/unread_mailbox.hpp"

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

namespace posthorn {

// The reader thread owns this until the port's `content` state changes; from then on, the queue's actor owns
// it.
struct unread_queue {
  std::weak_ptr<queue_port> port;
  unread_mailbox mailbox;
  std::string damage{};
  std::atomic<bool> is_deleted{false};
  bool is_wanted = false, is_in_line = true;  // under the reader's mutex
};

class unread_queues {
public:
  explicit unread_queues(node_context& node) : node_{node} {}
  ~unread_queues() { stop(); }
  unread_queues(const unread_queues&) = delete;
  unread_queues& operator=(const unread_queues&) = delete;

  [[nodiscard]] std::shared_ptr<unread_queue> add(queue_port& port, const recovered_mailbox& known);
  // The committer and the supervisors of queues must already be running.
  void start();
  // Queues that are not read stay as they are in the store.
  void stop();

  // Prioritizes a queue that a client waits for.
  void want(const std::shared_ptr<unread_queue>& queue);
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  // Returns a problem for each damaged queue that still exists.
  [[nodiscard]] std::vector<problem> problems() const;

private:
  using queue_ref = std::shared_ptr<unread_queue>;

  void run();
  [[nodiscard]] queue_ref take_next();
  void read_slice(const queue_ref& queue);
  void go_on(const queue_ref& queue);
  void on_damage(const queue_ref& queue, queue_port& port, const error& why);
  void end(const queue_ref& queue, queue_port::content_state how);

  node_context& node_;
  std::atomic<std::size_t> count_{0};
  std::atomic<std::uint64_t> message_count_{0};

  mutable std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  std::deque<queue_ref> wanted_, others_;  // a queue may be in both; it counts while `is_in_line`
  std::vector<std::pair<queue_ref, problem>> damaged_;
  bool is_stopping_ = false;

  std::thread thread_;
};

}  // namespace posthorn
