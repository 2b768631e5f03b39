// Computes the rates of counters: the average change per second over the last two to five seconds. The
// counters are stored elsewhere. Their writer records a sample (a mark) now and then, so no timer has to poll
// them.
//
//   writer  if (change.is_due(now)) change.mark(now, numbers);   before they change
//   reader  change.per_second(now, numbers)
//
// Threads   one writer; readers on any thread, which never block the writer.
#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace posthorn {

template <std::size_t Count>
class recent_change {
public:
  using numbers = std::array<std::int64_t, Count>;
  using rates = std::array<double, Count>;

  // Times are in milliseconds. After the clock was set back, the rates are wrong for one window.
  static constexpr std::int64_t window = 2500;

  // Returns true if it is time for a new mark. Called by the writer.
  [[nodiscard]] bool is_due(std::int64_t now) const noexcept {
    const auto passed = now - newer_.time();
    return passed >= window || passed <= -window;
  }
  // Records the values that the counters had until now.
  void mark(std::int64_t now, const numbers& before) noexcept {
    const auto version = version_.load(std::memory_order_relaxed);
    version_.store(version + 1, std::memory_order_relaxed);
    // The counters have not changed since the window after the last mark.
    if (now - newer_.time() >= 2 * window || now < newer_.time()) {
      older_.set(now - window, before);
    } else {
      older_.set(newer_.time(), newer_.numbers_then());
    }
    newer_.set(now, before);
    version_.store(version + 2, std::memory_order_release);
  }

  [[nodiscard]] rates per_second(std::int64_t now, const numbers& current) const noexcept {
    for (;;) {
      // A seqlock: an odd version means that a mark is being written, and a changed one that a mark was
      // written during the read.
      const auto version = version_.load(std::memory_order_acquire);
      if (version % 2 != 0) continue;
      const auto out = change_since(now, current);
      if (version_.load(std::memory_order_relaxed) == version) return out;
    }
  }

private:
  // A reader that sees a new value also sees the new version: the stores release, and the loads acquire.
  class point {
  public:
    [[nodiscard]] std::int64_t time() const noexcept { return at_.load(std::memory_order_acquire); }
    [[nodiscard]] numbers numbers_then() const noexcept {
      numbers out{};
      for (std::size_t i = 0; i < Count; ++i) out[i] = values_[i].load(std::memory_order_acquire);
      return out;
    }
    void set(std::int64_t at, const numbers& values) noexcept {
      at_.store(at, std::memory_order_release);
      for (std::size_t i = 0; i < Count; ++i) values_[i].store(values[i], std::memory_order_release);
    }

  private:
    std::atomic<std::int64_t> at_{-2 * window};
    std::array<std::atomic<std::int64_t>, Count> values_{};
  };

  [[nodiscard]] rates change_since(std::int64_t now, const numbers& current) const noexcept {
    rates out{};
    const auto newest = newer_.time();
    if (now - newest >= 2 * window) return out;
    const auto& since = now - newest >= window ? newer_ : older_;
    const auto passed = std::max<std::int64_t>(now - since.time(), 1);
    const auto then = since.numbers_then();
    for (std::size_t i = 0; i < Count; ++i)
      out[i] = static_cast<double>(current[i] - then[i]) * 1000 / static_cast<double>(passed);
    return out;
  }

  std::atomic<std::uint64_t> version_{0};
  point older_, newer_;
};

}  // namespace posthorn
