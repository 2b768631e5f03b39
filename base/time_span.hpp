// A parameter for a duration, in milliseconds. It saturates at 100 years, whereas std::chrono::milliseconds turns
// `hours::max()` into a negative time.
#pragma once

#include <algorithm>
#include <chrono>
#include <concepts>

namespace posthorn {

class time_span {
public:
  static constexpr std::chrono::milliseconds longest = std::chrono::years{100};

  constexpr time_span() = default;
  template <std::convertible_to<std::chrono::milliseconds> Duration>
  constexpr time_span(const Duration& time) {
    if constexpr (requires { typename Duration::period; }) {
      const std::chrono::duration<double, std::milli> exact = time;
      if (exact > longest || exact < -longest) {
        value_ = exact > longest ? longest : -longest;
        return;
      }
    }
    value_ = std::clamp<std::chrono::milliseconds>(time, -longest, longest);
  }

  [[nodiscard]] constexpr std::chrono::milliseconds value() const noexcept { return value_; }

private:
  std::chrono::milliseconds value_{0};
};

}  // namespace posthorn
