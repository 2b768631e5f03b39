// The cluster's thread: it runs sockets, timers, and the work that other threads post.
//
// An exception ends only the handler that has thrown it. All other work keeps its order.
//
// Threads   `post` may be called from any, `start` and `join` from the owner's; all else on the loop's own.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <functional>
#include <map>
#include <mutex>
#include <thread>
#include <vector>

namespace posthorn::cluster::linking {

// This clock keeps running while the machine is suspended.
[[nodiscard]] std::chrono::microseconds time_since_boot() noexcept;

class loop {
public:
  using work = std::function<void()>;

  [[nodiscard]] boost::asio::io_context& io() noexcept { return io_; }
  void post(work one);
  void after(std::chrono::microseconds delay, work one);
  // Runs the work when the clock shows the next multiple of `interval`.
  void at_next(std::chrono::microseconds interval, work one);

  // `on_exception` is called in the catch block, before any other work runs.
  void start(work on_exception);
  void quit() { io_.stop(); }
  // Waits for the thread, if there is one, and destroys all work that has not run. Later work is dropped.
  void join();

private:
  template <class Work>
  void run(const Work& one);
  void run_at(std::chrono::steady_clock::time_point due, work one);
  void run_posted();
  void run_due();
  void set_timer();
  void drop_work();

  boost::asio::io_context io_{1};
  boost::asio::steady_timer timer_{io_};
  std::multimap<std::chrono::steady_clock::time_point, work> timed_;
  std::vector<work> running_;
  work on_exception_;
  std::thread thread_;

  std::mutex mutex_;
  std::vector<work> posted_;
  bool has_ended_ = false;
};

}  // namespace posthorn::cluster::linking
