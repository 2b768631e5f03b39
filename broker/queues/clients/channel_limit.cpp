#include "broker/queues/clients/channel_limit.hpp"

#include "broker/queues/queue_port.hpp"

#include <algorithm>
#include <limits>

namespace posthorn {

namespace {

std::atomic<std::uint64_t> last_limit{0};

}  // namespace

channel_limit::channel_limit(std::uint32_t most) noexcept : number_{++last_limit}, most_{most} {}

std::uint64_t channel_limit::room() const noexcept {
  if (most_ == 0) return std::numeric_limits<std::uint64_t>::max();
  return held_ < most_ ? most_ - held_ : 0;
}

// Gives how many stood before it.
std::uint64_t channel_limit::leave_row(const queue_port& who) {
  const auto found =
      std::find_if(row_.begin(), row_.end(), [&](const waiting_queue& w) { return w.which == &who; });
  const auto before = static_cast<std::uint64_t>(found - row_.begin());
  if (found != row_.end()) row_.erase(found);
  return before;
}

void channel_limit::change(std::uint32_t most) {
  std::unique_lock guard{mutex_};
  most_ = most;
  wake(std::move(guard));
}

void channel_limit::enter(std::uint64_t held) {
  const std::lock_guard guard{mutex_};
  held_ += held;
}

std::uint64_t channel_limit::take(queue_port& by, std::uint64_t wanted) {
  const std::lock_guard guard{mutex_};
  const auto before = leave_row(by);
  const auto free = room();
  const auto taken = std::min(wanted, free > before ? free - before : 0);
  held_ += taken;
  if (taken < wanted) row_.push_back({&by, by.weak_from_this()});
  return taken;
}

void channel_limit::give_back(queue_port& by, std::uint64_t unused) {
  std::unique_lock guard{mutex_};
  held_ -= std::min(held_, unused);
  (void)leave_row(by);
  wake(std::move(guard));
}

void channel_limit::on_answered(std::uint64_t count) {
  std::unique_lock guard{mutex_};
  held_ -= std::min(held_, count);
  wake(std::move(guard));
}

// As many queues as there is room for look again. They stay in the row until they have.
void channel_limit::wake(std::unique_lock<std::mutex> guard) {
  std::erase_if(row_, [](const waiting_queue& w) { return w.port.expired(); });
  std::vector<std::shared_ptr<queue_port>> woken;
  const auto count = std::min<std::uint64_t>(room(), row_.size());
  for (std::size_t i = 0; i < count; ++i) {
    if (auto port = row_[i].port.lock()) woken.push_back(std::move(port));
  }
  guard.unlock();
  for (const auto& port : woken) port->post(answer_held{});
}

}  // namespace posthorn
