// The wish to end a load early. It still ends in good order, if the broker lets it: soon after the wish, nothing is waited
// for any more.
//
// Threads   any; `wish` also in the handler of a signal.
#pragma once

#include <atomic>
#include <chrono>

namespace posthorn {

class interruption {
public:
  using time_point = std::chrono::steady_clock::time_point;

  void wish() noexcept {
    auto none = time_point::rep{0};
    at_.compare_exchange_strong(none, std::chrono::steady_clock::now().time_since_epoch().count());
  }
  void forget() noexcept { at_ = 0; }

  [[nodiscard]] bool is_wished() const noexcept { return at_ != 0; }
  // Until when others may answer.
  [[nodiscard]] time_point timeout_ends() const noexcept {
    const auto at = at_.load();
    return at == 0 ? time_point::max() : time_point{time_point::duration{at} + std::chrono::seconds{1}};
  }
  [[nodiscard]] bool is_overdue() const noexcept {
    return is_wished() && std::chrono::steady_clock::now() >= timeout_ends();
  }

private:
  std::atomic<time_point::rep> at_ = 0;  // 0: nobody wishes it
  static_assert(std::atomic<time_point::rep>::is_always_lock_free, "a signal handler may set it");
};

}  // namespace posthorn
