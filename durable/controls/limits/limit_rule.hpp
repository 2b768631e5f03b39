// The definition of a call limit (docs/services/call-limits.md).
//
// Threads   plain values. Times are in milliseconds.
#pragma once

#include <boost/json/object.hpp>

#include <cstdint>

namespace posthorn::permits {

// A count of 0 sets no bound.
struct bounds {
  std::int64_t at_once = 0;
  std::int64_t rate = 0, period = 1000;  // At most `rate` attempts start within any `period`.
};

struct limit_rule {
  // No limit gives out more permits than this, because their holders are in memory.
  static constexpr std::int64_t at_once_max = 10'000;

  bounds total{}, per_key{};
  std::int64_t lease = 15'000;
  bool is_paused = false;
};

// Throws `control::call_failure` if a field is unknown or invalid. The owner is not part of the rule, and is skipped.
[[nodiscard]] limit_rule rule_in(const boost::json::object& given);
[[nodiscard]] boost::json::object json_of(const limit_rule& rule);

}  // namespace posthorn::permits
