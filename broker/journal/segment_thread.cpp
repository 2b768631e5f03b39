#include "broker/journal/segment_thread.hpp"

#include "broker/journal/batch_work.hpp"
#include "persist/segments/segment_output.hpp"

#include <pthread.h>

#include <utility>

namespace posthorn {

void segment_thread::write(write_batch batch) {
  under_way_.insert(batch.mailbox);
  {
    const std::lock_guard guard{mutex_};
    waiting_.push_back(std::move(batch));
  }
  wake();
}

std::vector<segment_thread::written_batch> segment_thread::take_written() {
  const std::lock_guard guard{mutex_};
  for (const auto& one : written_) under_way_.erase(under_way_.find(one.batch.mailbox));
  return std::exchange(written_, {});
}

void segment_thread::unlink_dropped() {
  if (!node_.store.files().has_dropped()) return;
  {
    const std::lock_guard guard{mutex_};
    has_dropped_ = true;
  }
  wake();
}

void segment_thread::wake() {
  if (node_.simulated != nullptr) {
    while (work()) {
    }
    return;
  }
  if (!thread_.joinable()) thread_ = std::thread{[this] { run(); }};
  changed_.notify_one();
}

void segment_thread::finish() {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard guard{mutex_};
    is_finishing_ = true;
  }
  changed_.notify_one();
  thread_.join();
  is_finishing_ = false;
}

void segment_thread::run() {
  ::pthread_setname_np(::pthread_self(), "segments");
  do {
    std::unique_lock held{mutex_};
    changed_.wait(held, [this] { return !waiting_.empty() || has_dropped_ || is_finishing_; });
  } while (work());
}

// The committer records one round while the next one is written.
bool segment_thread::work() {
  constexpr std::uint64_t round_size_max = std::uint64_t{16} << 20U;
  constexpr std::size_t unlinked_per_round = 8;
  std::vector<written_batch> round;
  std::unique_lock held{mutex_};
  for (std::uint64_t size = 0; !waiting_.empty() && size < round_size_max; waiting_.pop_front()) {
    size += segment_growth_of(waiting_.front());
    round.push_back({std::move(waiting_.front())});
  }
  const bool unlinks = std::exchange(has_dropped_, false);
  held.unlock();
  if (!round.empty()) {
    const auto done = write_round(round);
    held.lock();
    for (auto& one : round) {
      if (!done && segment_growth_of(one.batch) != 0) one.checksums = done.error();
      written_.push_back(std::move(one));
    }
    const bool is_awaited = is_finishing_;
    held.unlock();
    if (!is_awaited) node_.to_committer(write_replicas{on_written_});
  }
  if (!unlinks) return !round.empty();
  const bool has_more = node_.store.files().unlink_dropped(unlinked_per_round);
  node_.reached("segment.unlinked");
  held.lock();
  has_dropped_ = has_dropped_ || has_more;
  return true;
}

result<void> segment_thread::write_round(std::vector<written_batch>& round) const {
  segment_output output{node_.store.files(), segment_output::durability::synced};
  for (auto& one : round) {
    if (one.batch.with) one.checksums = node_.store.write_ahead(one.batch.with->writes.logs, output);
    if (!one.checksums) return one.checksums.error();
  }
  if (auto r = output.flush(); !r) return r;
  node_.reached("segment.written");
  if (auto r = output.finish(); !r) return r;
  node_.reached("segment.synced");
  return {};
}

}  // namespace posthorn
