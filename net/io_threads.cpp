#include "net/io_threads.hpp"

#include "base/exception_text.hpp"
#include "base/processors.hpp"

#include <pthread.h>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include <algorithm>
#include <thread>
#include <utility>

namespace posthorn::net {

struct io_threads::loop : boost::asio::io_context {
  loop() : io_context{1} {}
  using io_context::shutdown;

  void serve(const reporter& report, void (*step)(loop&)) {
    ::pthread_setname_np(::pthread_self(), "http.io");
    const auto keeps_running = boost::asio::make_work_guard(get_executor());
    while (!stopped()) run_reporting(report, step);
    restart();
    run_reporting(report, [](loop& own) { own.poll(); });
  }

  // An exception closes the connection whose handler has thrown it, as in net/event_loop.hpp.
  void run_reporting(const reporter& report, void (*step)(loop&)) {
    try {
      step(*this);
    } catch (...) {
      report(current_exception_text());
    }
  }

  std::thread thread;
};

io_threads::io_threads(unsigned count) {
  if (count == 0) count = std::max(1U, processors_at_hand() / 2);
  while (loops_.size() < count) loops_.push_back(std::make_unique<loop>());
}

io_threads::~io_threads() {
  stop();
  // A handler of one loop may own a socket of another, so all handlers are destroyed before any loop is.
  for (const auto& one : loops_) one->shutdown();
}

void io_threads::run_batch(loop& own) {
  constexpr int handlers_max = 32;
  own.run_one();
  for (int count = 1; count < handlers_max && own.poll_one() != 0;) ++count;
}

void io_threads::start(const reporter& report, void (*step)(loop&)) {
  for (const auto& one : loops_)
    one->thread = std::thread{[own = one.get(), report, step] { own->serve(report, step); }};
}

void io_threads::stop() {
  if (is_stopped_.exchange(true)) return;
  for (const auto& one : loops_) one->stop();
  for (const auto& one : loops_) {
    if (one->thread.joinable()) one->thread.join();
  }
}

boost::asio::any_io_executor io_threads::next() { return loops_[next_++ % loops_.size()]->get_executor(); }

void io_threads::dispatch(std::function<void()> work) {
  if (is_stopped_) return;
  for (const auto& one : loops_) {
    if (one->get_executor().running_in_this_thread()) return work();
  }
  boost::asio::post(next(), [this, work = std::move(work)] {
    if (!is_stopped_) work();
  });
}

}  // namespace posthorn::net
