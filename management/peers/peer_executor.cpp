#include "management/peers/peer_executor.hpp"

#include <future>
#include <memory>
#include <utility>

namespace posthorn::peers {

void peer_executor::after(std::chrono::milliseconds delay, work what) {
  const std::lock_guard guard{mutex_};
  if (is_stopped_) return;
  waiting_.emplace(std::chrono::steady_clock::now() + delay, std::move(what));
  changed_.notify_one();
}

void peer_executor::await(const work& what) {
  auto done = std::make_shared<std::promise<void>>();
  const auto is_over = done->get_future();
  post([&what, done = std::move(done)] {
    what();
    done->set_value();
  });
  is_over.wait();
}

void peer_executor::stop() {
  decltype(waiting_) dropped;
  {
    const std::lock_guard guard{mutex_};
    is_stopped_ = true;
    dropped.swap(waiting_);
    changed_.notify_one();
  }
  if (thread_.joinable()) thread_.join();
}

void peer_executor::run() {
  std::unique_lock lock{mutex_};
  while (!is_stopped_) {
    if (waiting_.empty()) {
      changed_.wait(lock);
    } else if (const auto due = waiting_.begin()->first; due > std::chrono::steady_clock::now()) {
      changed_.wait_until(lock, due);
    } else {
      auto next = std::move(waiting_.extract(waiting_.begin()).mapped());
      lock.unlock();
      std::exchange(next, nullptr)();
      lock.lock();
    }
  }
}

}  // namespace posthorn::peers
