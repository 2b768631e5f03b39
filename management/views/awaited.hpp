// The answer to a call whose callback may run on any thread, even after the caller has stopped waiting.
#pragma once

#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <utility>

namespace posthorn::http {

template <class T>
class awaited {
public:
  explicit awaited(std::chrono::milliseconds within) : deadline_{std::chrono::steady_clock::now() + within} {}

  [[nodiscard]] std::function<void(T)> callback() const {
    return [promise = promise_](T value) { promise->set_value(std::move(value)); };
  }
  // Returns nullopt at the deadline. Call it only once.
  [[nodiscard]] std::optional<T> take() {
    if (future_.wait_until(deadline_) != std::future_status::ready) return std::nullopt;
    return future_.get();
  }

private:
  std::chrono::steady_clock::time_point deadline_;
  std::shared_ptr<std::promise<T>> promise_ = std::make_shared<std::promise<T>>();
  std::future<T> future_ = promise_->get_future();
};

}  // namespace posthorn::http
