// What a call waits for, for how long, and when it is repeated: see durable/requests/call_table.hpp.
//
// Threads   plain values. Times are in milliseconds.
#pragma once

#include <cstdint>

namespace posthorn {

enum class call_goal : std::uint8_t {
  reply,    // the reply, or the deadline
  confirm,  // The request is durable.
  status,   // both; the call is repeated once after its confirm, unless it has its reply
};

struct wait_terms {
  static constexpr std::int64_t never = INT64_MAX;

  call_goal goal = call_goal::reply;
  std::int64_t deadline = never, explain_at = never;
  // The delay before a repeat doubles from the first of these to the second. With 0, the call is not repeated.
  std::int64_t delay_min = 0, delay_max = never;
  std::int64_t delay_after_confirm_min = 0;
  // With many open calls, a late reply is more likely than a lost one. This many add a millisecond to each delay.
  std::int64_t calls_per_millisecond = 4;
  bool is_confirm_reported = false;  // The owner calls `on_sent` and `on_settled` for it.
  bool repeats_if_rejected = false;
  bool needs_receipt = false;
};

}  // namespace posthorn
