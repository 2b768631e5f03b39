// All that one browser wants to see, and what is due to be told.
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

// A picture; null: there is none yet. Or why there is none.
using live_outcome = std::variant<std::shared_ptr<const live_snapshot>, live_fault>;

class live_client {
public:
  static constexpr std::size_t wants_max = 32;
  // A browser whose page nobody sees still gets `health`, this often.
  static constexpr std::chrono::milliseconds paused_interval{10'000};

  // Returns the fault that the browser is told at once, or nothing if its request makes sense.
  [[nodiscard]] std::optional<live_fault> on(const live_request& request);
  // Sends what is due now, in milliseconds of any clock that does not go back. `date`: since 1970. `send` says whether there is room
  // for more; if not, the other wants have to wait.
  void tell(std::int64_t now, std::int64_t date,
            const std::function<live_outcome(const live_subscription&)>& picture_of,
            const std::function<bool(std::vector<live_frame>)>& send);
  // The last frames were dropped, so everything is told anew.
  void begin_anew();

  // Nothing is ever due.
  [[nodiscard]] bool wants_nothing() const noexcept { return wants_.empty(); }
  [[nodiscard]] bool is_paused() const noexcept { return is_paused_; }

private:
  struct wanted {
    live_subscription what;
    live_updates answer;
    std::int64_t next_at = 0;
    std::string fault{};  // as the browser was told last; empty: it has a picture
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
