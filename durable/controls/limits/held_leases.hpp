// The permits that one node holds of one limit. This class decides when to renew them, and when they are lost.
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include "durable/controls/core/control_call.hpp"
#include "durable/controls/limits/permits.hpp"

#include <map>
#include <vector>

namespace posthorn::permits {

class held_leases {
public:
  static constexpr std::int64_t never = INT64_MAX;

  void add(std::int64_t holder, std::uint64_t number, std::int64_t stop_time,
           std::function<void()> on_change);
  // `stop_by` is 0 if the attempt has ended. See `permit::abandon`.
  void erase(std::int64_t holder, std::int64_t stop_by);
  [[nodiscard]] permit::state status(std::int64_t holder, std::int64_t now);

  // Returns the body of a request of `renew_type` if one is due. `on_reply` has to follow.
  [[nodiscard]] std::optional<boost::json::object> next_request(std::int64_t now);
  void on_reply(const control::call_outcome& reply, std::int64_t now);
  // Appends the callbacks of the permits whose status has changed.
  void take_changes(std::int64_t now, std::vector<std::function<void()>>& out);
  [[nodiscard]] std::int64_t next_due() const;
  [[nodiscard]] bool empty() const noexcept { return leases_.empty() && released_.empty() && !sent_at_; }

private:
  struct entry {
    std::uint64_t number = 0;
    std::int64_t stop_time = 0;
    std::function<void()> on_change{};
    permit::state now_is = permit::state::claiming, reported = permit::state::claiming;
    std::int64_t renew_at = 0, stop_at = 0, ends_at = 0;

    permit::state status(std::int64_t now);
  };

  [[nodiscard]] std::int64_t request_due() const;

  std::map<std::int64_t, entry> leases_;                       // by the holder
  std::multimap<std::int64_t, boost::json::object> released_;  // by the time at which each is due
  std::optional<std::int64_t> sent_at_;                        // nullopt unless a request is open
  std::vector<std::int64_t> asked_;                            // the holders in that request
  std::int64_t retry_at_ = 0;
  std::int64_t reply_time_ = 0;  // the duration of the last successful request
};

}  // namespace posthorn::permits
