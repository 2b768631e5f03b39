#include "broker/kafka/reader_threads.hpp"

#include <pthread.h>

#include <utility>

namespace posthorn {

void reader_threads::post(std::function<void()> job) {
  if (count_ == 0) return job();
  {
    const std::lock_guard guard{mutex_};
    if (is_stopped_) return;
    while (threads_.size() < count_) threads_.emplace_back([this] { work(); });
    jobs_.push_back(std::move(job));
  }
  changed_.notify_one();
}

void reader_threads::stop() {
  std::unique_lock held{mutex_};
  is_stopped_ = true;
  const auto dropped = std::exchange(jobs_, {});
  const auto joined = std::exchange(threads_, {});
  held.unlock();
  changed_.notify_all();
}

std::shared_ptr<void> reader_threads::reserve_compaction() {
  const std::lock_guard guard{mutex_};
  if (!compaction_.expired()) return nullptr;
  auto reservation = std::make_shared<bool>();
  compaction_ = reservation;
  return reservation;
}

void reader_threads::work() {
  pthread_setname_np(pthread_self(), "segment reader");
  for (;;) {
    std::unique_lock held{mutex_};
    changed_.wait(held, [this] { return is_stopped_ || !jobs_.empty(); });
    if (is_stopped_) return;
    const auto job = std::move(jobs_.front());
    jobs_.pop_front();
    held.unlock();
    job();
  }
}

}  // namespace posthorn
