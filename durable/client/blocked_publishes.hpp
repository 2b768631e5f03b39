// The publishes of a program that wait, in order, while an alarm or a quota blocks publishers. The program's thread does not
// wait, because it may be an actor's.
//
// Limits    Publishes fail with `overloaded` beyond `memory.publishes_max` bytes, and when none could leave for `wait_max`.
// Threads   any.
#pragma once

#include "base/ring.hpp"
#include "broker/publishing/publish_path.hpp"

#include <atomic>
#include <chrono>
#include <functional>
#include <mutex>

namespace posthorn {

class blocked_publishes {
public:
  static constexpr std::chrono::seconds wait_max{60};

  // Sends the publish, or fails it with the error. It is called once, and must not call this class.
  using continuation = std::function<void(const result<void>&)>;
  // Makes the owner call `retry` after the delay.
  using timer = std::function<void(std::chrono::milliseconds)>;

  blocked_publishes(broker& node, timer retry_after) : node_{node}, retry_after_{std::move(retry_after)} {}

  // Returns true if a publish may be sent now. Otherwise the caller passes it to `add`.
  [[nodiscard]] bool admit(const vhost_port& vhost) {
    return !has_waiting_.load() && !find_publish_block(node_, vhost, nullptr);
  }
  void add(std::size_t size, continuation then);
  void retry();
  // Sends all publishes regardless of what blocks them, so that a clean stop loses none.
  void release_all();

private:
  struct entry {
    std::size_t size = 0;
    continuation then;
  };

  void finish_first(const result<void>& verdict);

  broker& node_;
  const timer retry_after_;
  std::atomic<bool> has_waiting_{false};

  std::mutex mutex_;  // guards what follows
  ring<entry> waiting_;
  std::size_t size_ = 0;
  std::int64_t progress_at_ = 0;  // by the node's clock
  quota_turn turn_;
};

}  // namespace posthorn
