// Writes and syncs the large batches of unreplicated partitions before the committer records them, so that queues do
// not wait for those files. It also unlinks dropped segments.
//
// Threads   the committer calls it. Its own thread starts with the first job; a simulation has none.
// Limits    a partition has one batch under way.
#pragma once

#include "broker/node_context.hpp"

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <set>
#include <thread>
#include <vector>

namespace posthorn {

class segment_thread {
public:
  struct written_batch {
    write_batch batch;
    result<std::vector<std::uint64_t>> checksums{};  // See `store::write_ahead`.
  };

  // The committer runs `on_written` when `take_written` has something.
  segment_thread(node_context& node, std::function<void()> on_written)
      : node_{node}, on_written_{std::move(on_written)} {}
  ~segment_thread() { finish(); }
  segment_thread(const segment_thread&) = delete;
  segment_thread& operator=(const segment_thread&) = delete;

  void write(write_batch batch);
  // Returns the batches in the order in which they came.
  [[nodiscard]] std::vector<written_batch> take_written();
  [[nodiscard]] bool has_batch_of(mailbox_id mailbox) const { return under_way_.contains(mailbox); }
  void unlink_dropped();
  // Returns when all batches are written. Another job starts the thread again.
  void finish();

private:
  void wake();
  void run();
  // Returns false if there was nothing to do.
  bool work();
  result<void> write_round(std::vector<written_batch>& round) const;

  node_context& node_;
  const std::function<void()> on_written_;
  std::multiset<mailbox_id> under_way_;
  std::thread thread_;

  std::mutex mutex_;  // Guards the following.
  std::condition_variable changed_;
  std::deque<write_batch> waiting_;
  std::vector<written_batch> written_;
  bool has_dropped_ = false, is_finishing_ = false;
};

}  // namespace posthorn
