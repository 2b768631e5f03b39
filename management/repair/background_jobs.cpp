#include "management/repair/background_jobs.hpp"

#include <string>
#include <system_error>

namespace posthorn {

result<void> background_jobs::start(std::function<void()> errand) {
  const std::lock_guard guard{mutex_};
  if (is_stopping_) return overloaded("the node is stopping");
  running_.remove_if(
      [](const auto& each) { return each.wait_for(std::chrono::seconds{0}) == std::future_status::ready; });
  if (running_.size() >= count_max)
    return overloaded(std::to_string(count_max) +
                      " requests for messages are being served: try again in a moment");
  try {
    // The errand lets go of all that it holds when it ends, and not when its future is cleared away.
    running_.push_back(std::async(
        std::launch::async, [errand = std::move(errand)]() mutable { std::exchange(errand, nullptr)(); }));
  } catch (const std::system_error& failure) {
    return overloaded(std::string{"cannot start a thread: "} + failure.what());
  }
  return {};
}

void background_jobs::stop() {
  std::unique_lock lock{mutex_};
  is_stopping_ = true;
  const auto ending = std::exchange(running_, {});
  lock.unlock();
  for (const auto& each : ending) each.wait();
}

}  // namespace posthorn
