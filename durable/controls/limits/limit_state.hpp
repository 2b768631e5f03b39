// The counters of a call limit, and their stored form.
//
// Threads   plain values. Times are in milliseconds.
#pragma once

#include "durable/controls/limits/limit_rule.hpp"

#include <boost/json/value.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::permits {

// The calls of a whole limit, or of one key.
struct usage {
  // These attempts count for the rate until a period after the last of them.
  struct start_group {
    std::int64_t last_at = 0, count = 0;
  };

  std::int64_t waiting = 0, offered = 0, running = 0;
  std::vector<start_group> starts{};  // the oldest first

  void forget_starts(const bounds& within, std::int64_t now);
  void add_start(const bounds& within, std::int64_t now);
  // These need `forget_starts` first. An offer reserves its part of both bounds.
  [[nodiscard]] bool may_start(const bounds& within, std::int64_t reserved = 0) const;
  [[nodiscard]] bool may_offer(const bounds& within) const { return may_start(within, offered); }
  [[nodiscard]] bool has_calls() const noexcept { return waiting + offered + running != 0; }
};

struct limit_state {
  std::optional<limit_rule> rule{};  // nullopt if the limit was removed
  usage total{};
  std::int64_t last_number = 0;  // Permits, keys and positions share one sequence of numbers.
  // A removal ends the lasting permits up to the first number. That work has reached the second.
  std::int64_t last_removed = 0, dropped_up_to = 0;
  std::int64_t last_served = 0;                // a position in the round of keys
  std::int64_t due_min = 0;                    // No stored deadline is earlier. 0: there is none.
  std::optional<std::string> revisit_after{};  // The keys after this one have not seen the current rule.
  std::int64_t started = 0, expired = 0;
};

// Returns 0 if the field is missing.
[[nodiscard]] std::int64_t integer_at(const boost::json::value& from, std::string_view name);
[[nodiscard]] usage usage_in(const boost::json::value& stored);
[[nodiscard]] boost::json::object json_of(const usage& given);
[[nodiscard]] limit_state state_in(const boost::json::value& stored);
[[nodiscard]] boost::json::object json_of(const limit_state& given);

}  // namespace posthorn::permits
