#include "cluster/links/loop.hpp"

#include <pthread.h>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>

#include <ctime>

namespace posthorn::cluster::linking {

std::chrono::microseconds time_since_boot() noexcept {
  timespec now{};
  ::clock_gettime(CLOCK_BOOTTIME, &now);
  return std::chrono::seconds{now.tv_sec} + std::chrono::microseconds{now.tv_nsec / 1000};
}

void loop::post(work one) {
  {
    const std::lock_guard lock{mutex_};
    if (has_ended_) return;
    posted_.push_back(std::move(one));
    if (posted_.size() > 1) return;
  }
  boost::asio::post(io_, [this] { run_posted(); });
}

template <class Work>
void loop::run(const Work& one) {
  try {
    one();
  } catch (...) {
    on_exception_();
  }
}

void loop::run_posted() {
  {
    const std::lock_guard lock{mutex_};
    running_.swap(posted_);
  }
  for (auto& one : running_) run(std::exchange(one, nullptr));
  running_.clear();
}

void loop::after(std::chrono::microseconds delay, work one) {
  run_at(std::chrono::steady_clock::now() + delay, std::move(one));
}

void loop::at_next(std::chrono::microseconds interval, work one) {
  const auto now = std::chrono::steady_clock::now();
  run_at(now + interval - now.time_since_epoch() % interval, std::move(one));
}

void loop::run_at(std::chrono::steady_clock::time_point due, work one) {
  if (has_ended_) return;
  const auto added = timed_.emplace(due, std::move(one));
  if (added == timed_.begin()) set_timer();
}

void loop::set_timer() {
  timer_.expires_at(timed_.begin()->first);
  timer_.async_wait([this](boost::system::error_code aborted) {
    if (!aborted) run_due();
  });
}

void loop::run_due() {
  const auto now = std::chrono::steady_clock::now();
  while (!timed_.empty() && timed_.begin()->first <= now) run(timed_.extract(timed_.begin()).mapped());
  if (!timed_.empty()) set_timer();
}

void loop::start(work on_exception) {
  on_exception_ = std::move(on_exception);
  thread_ = std::thread{[this] {
    ::pthread_setname_np(::pthread_self(), "cluster");
    const auto busy = boost::asio::make_work_guard(io_);
    while (!io_.stopped()) run([this] { io_.run(); });
    drop_work();
  }};
}

void loop::join() {
  if (thread_.joinable()) thread_.join();
  drop_work();
}

// The lock is free while work is destroyed, because a destructor may post.
void loop::drop_work() {
  {
    const std::lock_guard lock{mutex_};
    has_ended_ = true;
    running_.swap(posted_);
  }
  running_.clear();
  timed_.clear();
}

}  // namespace posthorn::cluster::linking
