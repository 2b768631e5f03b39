// The subscriptions of one browser, and the updates that are due for them.
//
// Threads   a plain value.
#pragma once

#include "management/live/live_subscription.hpp"
#include "management/live/live_updates.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace posthorn::http {

// A snapshot (null if there is none yet), or the error that prevents one.
using live_outcome = std::variant<std::shared_ptr<const live_snapshot>, live_fault>;

class live_client {
public:
  static constexpr std::size_t wants_max = 64;
  // A browser whose page is hidden still gets `health` at this interval.
  static constexpr std::chrono::milliseconds paused_interval{10'000};

  // Returns the error to send to the browser at once, or nullopt if the request is valid.
  [[nodiscard]] std::optional<live_fault> on(const live_request& request);
  // Sends the updates that are due at `now`, in milliseconds of any monotonic clock. `date` is in
  // milliseconds since 1970. `send` returns false if the socket is full; the remaining subscriptions then
  // have to wait.
  void tell(std::int64_t now, std::int64_t date,
            const std::function<live_outcome(const live_subscription&)>& picture_of,
            const std::function<bool(std::vector<live_frame>)>& send);
  // Call this when frames were dropped. Every subscription then gets a full snapshot.
  void begin_anew();

  // Returns true if there is no subscription.
  [[nodiscard]] bool wants_nothing() const noexcept { return wants_.empty(); }
  [[nodiscard]] bool is_paused() const noexcept { return is_paused_; }

private:
  struct wanted {
    live_subscription what;
    live_updates answer;
    std::int64_t next_at = 0;
    std::string fault{};  // the last error sent to the browser; empty if it has a snapshot
  };

  std::optional<live_fault> follow(const live_subscription& want);
  std::optional<live_fault> follow(const live_got& got);
  std::optional<live_fault> follow(const live_drop& drop);
  std::optional<live_fault> follow(const live_pause& pause);
  static std::optional<live_fault> follow(const live_fault& fault) { return fault; }

  std::map<std::uint32_t, wanted> wants_;
  bool is_paused_ = false;
};

}  // namespace posthorn::http
