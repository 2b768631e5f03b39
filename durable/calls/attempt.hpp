// One attempt of a call, as its carrier and its `open_call` share it. A *carrier* runs attempts on threads or in workers, and
// reports how they end. It decides nothing.
//
// Threads   a carrier may report on any thread, and then wakes the call's actor. The rest is the actor's.
#pragma once

#include "durable/calls/call.hpp"
#include "durable/outputs/attempt_output.hpp"

#include <atomic>
#include <memory>
#include <optional>
#include <utility>

namespace posthorn::permits {
class permit;
}

namespace posthorn::calls {

class attempt {
public:
  enum class code_state : std::uint8_t { running, ended, lost };

  // The carrier begins the attempt while the actor may withdraw it. The first of the two returns true.
  [[nodiscard]] bool begin(std::int64_t now) noexcept { return decide_start(now); }
  [[nodiscard]] bool withdraw() noexcept { return decide_start(withdrawn); }
  [[nodiscard]] std::optional<std::int64_t> begun_at() const noexcept {
    const auto at = begun_at_.load();
    return at > withdrawn ? std::optional{at} : std::nullopt;
  }

  // Ends the attempt for its call. Only the first end counts, but `code` always does.
  void finish(attempt_end how, code_state code) {
    if (code != code_state::running) code_ = code;
    if (is_decided_.exchange(true)) return;
    end_ = std::move(how);
    has_end_ = true;
  }
  // Returns null until the attempt has ended for its call.
  [[nodiscard]] const attempt_end* end() const noexcept { return has_end_ ? &end_ : nullptr; }
  [[nodiscard]] code_state code() const noexcept { return code_; }
  // Returns the next part of what it has written. The values of an attempt that has failed are dropped.
  [[nodiscard]] std::optional<outputs::output_part> take_output() const {
    if (!output) return std::nullopt;
    if (end() != nullptr && end()->what != attempt_end::type::done) output->close();
    return output->take();
  }

  std::uint64_t id = 0;  // The carrier may set it.
  // It is false if the code may return before its work is complete, once it was asked to stop.
  bool counts_after_stop = false;
  std::shared_ptr<permits::permit> permit{};  // It lasts as long as the code.
  std::shared_ptr<outputs::attempt_output>
      output{};  // It is null unless the call belongs to a run with outputs.

private:
  static constexpr std::int64_t waiting = INT64_MIN, withdrawn = INT64_MIN + 1;

  bool decide_start(std::int64_t how) noexcept {
    auto expected = waiting;
    return begun_at_.compare_exchange_strong(expected, how);
  }

  std::atomic<std::int64_t> begun_at_{waiting};
  std::atomic<bool> is_decided_{false}, has_end_{false};
  std::atomic<code_state> code_{code_state::running};
  attempt_end end_{};
};

class carrier {
public:
  carrier() = default;
  virtual ~carrier() = default;
  carrier(const carrier&) = delete;
  carrier& operator=(const carrier&) = delete;

  virtual void ask_to_stop(const attempt& which) = 0;
  // The same, but nobody waits for a report any more.
  virtual void drop(const attempt& which) = 0;
};

}  // namespace posthorn::calls
