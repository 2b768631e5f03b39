// The memory of the node that publishes may take, all together: from when they are read until every queue has settled them,
// which it does when they are stored, gone, or at hand within the queue's own limits.
//
// When it is used up, whoever wants to publish waits: connections leave the rest of their input where it is. They go on in
// the order in which they came, each for one chunk of its input, and then stand behind the others. A message that was begun
// is always finished, however large, so that the limit is exceeded by what one chunk or one message holds. Nothing that a
// client has to do is needed for room: queues and the committer make it alone. So a connection that waits with its
// consumers' acknowledgements behind its publishes holds up nobody for good.
//
// Owns      the line of those who wait.
// Threads   everything from any. What wakes a waiter is called without a lock, on the thread that made room: it must not
//           wait, nor come back here.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <utility>

namespace posthorn {

class publish_budget {
public:
  // About what a publish takes beside its envelope while it is on its way: once, and in each of its queues.
  static constexpr std::size_t message_cost = 384, place_cost = 128;
  // A publish keeps a durable actor in memory until it is stored.
  static constexpr std::size_t actor_cost = 8192;
  // Whoever goes on may take so much before it is counted.
  static constexpr std::int64_t chunk = std::int64_t{256} << 10;

  // False: nobody is there any more.
  using waker = std::function<bool()>;

  // A part that is counted as long as this lives.
  class share {
  public:
    share() noexcept = default;
    share(publish_budget& from, std::size_t bytes) : from_{&from}, bytes_{static_cast<std::int64_t>(bytes)} {
      from.count(bytes_);
    }
    share(share&& other) noexcept : from_{std::exchange(other.from_, nullptr)}, bytes_{other.bytes_} {}
    share& operator=(share&& other) noexcept {
      std::swap(from_, other.from_);
      std::swap(bytes_, other.bytes_);
      return *this;
    }
    ~share() {
      if (from_ != nullptr) from_->count(-bytes_);
    }

  private:
    publish_budget* from_ = nullptr;
    std::int64_t bytes_ = 0;
  };

  void limit(std::uint64_t bytes) noexcept { max_ = static_cast<std::int64_t>(bytes); }  // before it is used
  [[nodiscard]] std::uint64_t max() const noexcept { return static_cast<std::uint64_t>(max_); }
  [[nodiscard]] std::uint64_t used() const noexcept {
    const auto now = used_.load(std::memory_order_relaxed);
    return now > 0 ? static_cast<std::uint64_t>(now) : 0;
  }
  // Who wait now, and how often somebody had to.
  [[nodiscard]] std::size_t waiting() const noexcept { return waiting_.load(std::memory_order_relaxed); }
  [[nodiscard]] std::uint64_t waits() const noexcept { return waits_.load(std::memory_order_relaxed); }

  // So much more is on its way, or less.
  void count(std::int64_t bytes) {
    used_.fetch_add(bytes);
    if (bytes < 0 && waiting_.load() != 0) wake();
  }
  // Its publisher is gone, and nobody will say when it has been settled. It counts until `look_around` was called twice.
  void leave(std::size_t bytes) {
    if (bytes == 0) return;
    const std::lock_guard guard{mutex_};
    left_now_ += static_cast<std::int64_t>(bytes);
  }
  // Now and then, by the committer: what was left behind before the last time has been written, or is about to be. Who
  // waited for so many times while nobody went on, goes on all the same; 0: never.
  void look_around(unsigned looks_max = 0) {
    std::int64_t gone = 0;
    bool insists = false;
    {
      const std::lock_guard guard{mutex_};
      gone = std::exchange(left_before_, std::exchange(left_now_, 0));
      insists = !line_.empty() && looks_max != 0 && ++looks_ > looks_max;
    }
    if (gone != 0) count(-gone);
    if (insists) wake(true);
  }

  // Whoever wants to publish has to ask `wait`.
  [[nodiscard]] bool is_contended() const noexcept {
    return used_.load(std::memory_order_relaxed) >= max_ || waiting_.load(std::memory_order_relaxed) != 0;
  }
  // False: there is room, and nobody waits for it. Otherwise `go_on` is called once, as soon as it is this one's turn, and
  // whoever it wakes, or is to have woken, says `done` after a chunk, whatever became of it.
  [[nodiscard]] bool wait(waker go_on) {
    const std::lock_guard guard{mutex_};
    waiting_.fetch_add(1);
    // Whoever makes room now sees that somebody waits, or is seen here.
    if (line_.empty() && has_room()) {
      waiting_.fetch_sub(1);
      return false;
    }
    line_.push_back(std::move(go_on));
    waits_.fetch_add(1, std::memory_order_relaxed);
    return true;
  }
  void done() {
    {
      const std::lock_guard guard{mutex_};
      --going_on_;
    }
    wake();
  }

private:
  // For one at least, even if the limit is below a chunk.
  [[nodiscard]] bool has_room() const noexcept { return used_.load() + going_on_ * chunk < max_; }

  void wake(bool insists = false) {
    for (;;) {
      waker next;
      {
        const std::lock_guard guard{mutex_};
        if (line_.empty() || !(has_room() || insists)) return;
        next = std::move(line_.front());
        line_.pop_front();
        waiting_.fetch_sub(1);
        ++going_on_;
        looks_ = 0;
      }
      if (next()) {
        insists = false;
        continue;
      }
      const std::lock_guard guard{mutex_};
      --going_on_;
    }
  }

  std::int64_t max_ = std::int64_t{64} << 20;
  std::atomic<std::int64_t> used_{0};
  std::atomic<std::size_t> waiting_{0};
  std::atomic<std::uint64_t> waits_{0};

  std::mutex mutex_;  // guards what follows
  std::deque<waker> line_;
  std::int64_t going_on_ = 0;                    // who were woken and are not done
  std::int64_t left_now_ = 0, left_before_ = 0;  // of used_
  unsigned looks_ = 0;                           // since somebody went on
};

}  // namespace posthorn
