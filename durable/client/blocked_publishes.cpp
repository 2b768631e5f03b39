#include "durable/client/blocked_publishes.hpp"

#include <utility>

namespace posthorn {

void blocked_publishes::add(std::size_t size, continuation then) {
  const std::lock_guard guard{mutex_};
  size += publish_budget::message_cost;
  if (waiting_.empty()) {
    progress_at_ = node_.context().now();
    retry_after_(std::chrono::milliseconds{1});
  } else if (size_ + size > node_.context().publishes.max()) {
    return then(
        overloaded("the message was not sent: an alarm or a quota blocks publishers, and the messages that "
                   "already wait have reached memory.publishes_max"));
  }
  waiting_.push_back({size, std::move(then)});
  size_ += size;
  has_waiting_ = true;
}

void blocked_publishes::retry() {
  // This runs on the thread of the node's timers, so it does little at a time.
  constexpr int batch_max = 1000;
  const std::lock_guard guard{mutex_};
  const auto vhost = node_.context().actors_vhost.lock();
  const auto now = node_.context().now();
  for (int count = 0; count < batch_max && !waiting_.empty(); ++count) {
    const auto block = vhost ? find_publish_block(node_, *vhost, &turn_) : std::nullopt;
    if (!block) {
      progress_at_ = now;
      finish_first({});
    } else if (std::chrono::milliseconds{now - progress_at_} >= wait_max) {
      finish_first(overloaded("the message was not sent, because publishers are blocked: " + block->reason));
    } else {
      return retry_after_(std::chrono::ceil<std::chrono::milliseconds>(block->retry_after));
    }
  }
  if (!waiting_.empty()) retry_after_(std::chrono::milliseconds{1});
}

void blocked_publishes::release_all() {
  const std::lock_guard guard{mutex_};
  while (!waiting_.empty()) finish_first({});
}

void blocked_publishes::finish_first(const result<void>& verdict) {
  const auto first = std::move(waiting_.front());
  waiting_.pop_front();
  size_ -= first.size;
  first.then(verdict);
  // Only now may a new publish skip the line.
  has_waiting_ = !waiting_.empty();
}

}  // namespace posthorn
