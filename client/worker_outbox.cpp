#include "client/worker_outbox.hpp"

#include <sys/eventfd.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

namespace posthorn::workers {

worker_outbox::worker_outbox() : wake_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)} {
  if (wake_ < 0) throw std::system_error{errno, std::generic_category(), "eventfd"};
}

worker_outbox::~worker_outbox() { ::close(wake_); }

void worker_outbox::add(const item& next) {
  constexpr std::size_t shared_size_max = std::size_t{256} << 10;
  frame_builder own;
  own.add(next);
  if (own.size() > frame_size_max || own.json_size() > body_size_max)
    throw invalid_item{"the result has " + std::to_string(own.size()) +
                       " bytes, which is too large for the node"};
  std::unique_lock held{mutex_};
  if (!open_.empty() && open_.size() + own.size() > shared_size_max) frames_.push_back(open_.take());
  open_.append(own);
  if (returns_soon_) return;
  held.unlock();
  flush();
}

void worker_outbox::flush() {
  if (const std::lock_guard guard{mutex_}; open_.empty() || std::exchange(is_woken_, true)) return;
  ::eventfd_write(wake_, 1);
}

std::vector<std::string> worker_outbox::take(bool returns_soon) {
  eventfd_t count = 0;
  ::eventfd_read(wake_, &count);
  const std::lock_guard guard{mutex_};
  is_woken_ = false;
  returns_soon_ = returns_soon;
  if (!open_.empty()) frames_.push_back(open_.take());
  return std::exchange(frames_, {});
}

}  // namespace posthorn::workers
