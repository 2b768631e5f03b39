// A set of threads, each with an event loop of its own. A connection stays on one of them, and needs no strand.
//
// Ownership   must outlive every socket and timer that uses one of its executors.
// Threads     `start` and `stop` from the owner's thread; the rest from any.
#pragma once

#include <boost/asio/any_io_executor.hpp>

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace posthorn::net {

class io_threads {
public:
  using reporter = std::function<void(const std::string&)>;

  // A count of 0 makes one thread for every two CPU cores.
  explicit io_threads(unsigned count);
  ~io_threads();
  io_threads(const io_threads&) = delete;
  io_threads& operator=(const io_threads&) = delete;

  // `report` gets the text of each exception that a handler throws, on that handler's thread.
  // A `BatchScope` exists around the handlers that are ready together. With `woken_together`, they share the thread
  // wake-ups that took 11 % of the CPU time of a call.
  template <class BatchScope>
  void start(const reporter& report) {
    start(report, [](loop& own) {
      const BatchScope scope;
      run_batch(own);
    });
  }
  // Runs the handlers that are ready, and joins the threads. Close the sockets first. Idempotent.
  void stop();

  // Returns the threads' executors in rotation.
  [[nodiscard]] boost::asio::any_io_executor next();
  // Runs `work` on one of the threads: at once if the caller is one. Drops it once `stop` has begun.
  void dispatch(std::function<void()> work);

private:
  struct loop;

  void start(const reporter& report, void (*step)(loop&));
  // Waits only for the first handler.
  static void run_batch(loop& own);

  std::vector<std::unique_ptr<loop>> loops_;
  std::atomic<std::size_t> next_ = 0;
  std::atomic<bool> is_stopped_ = false;
};

}  // namespace posthorn::net
