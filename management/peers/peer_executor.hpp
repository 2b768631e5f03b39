// The thread on which a node handles management traffic with other nodes. Scanning 100,000 queues takes too
// long for the cluster's thread, and must continue while the HTTP thread writes a long list.
//
// Ownership   shared with every object that may still post work.
// Threads     `post` and `after` from any; the others from any but its own.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <thread>

namespace posthorn::peers {

class peer_executor {
public:
  using work = std::function<void()>;

  peer_executor() : thread_{[this] { run(); }} {}
  ~peer_executor() { stop(); }
  peer_executor(const peer_executor&) = delete;
  peer_executor& operator=(const peer_executor&) = delete;

  // Work runs in the order in which it is due. After `stop` it is dropped.
  void post(work what) { after({}, std::move(what)); }
  void after(std::chrono::milliseconds delay, work what);
  // Returns when the work has run, or was dropped.
  void await(const work& what);
  void stop();

private:
  void run();

  std::mutex mutex_;  // guards the three below
  std::condition_variable changed_;
  std::multimap<std::chrono::steady_clock::time_point, work> waiting_;
  bool is_stopped_ = false;
  std::thread thread_;
};

}  // namespace posthorn::peers
