// The definition of a schedule.
//
// Threads   a plain value.
// Errors    `control::call_failure`.
#pragma once

#include "durable/controls/core/control_call.hpp"
#include "durable/controls/schedules/schedule_policies.hpp"
#include "durable/controls/schedules/zoned_cron.hpp"

namespace posthorn::scheduling {

struct schedule_spec {
  std::string cron{}, time_zone{};
  std::string workflow{}, to{}, type{};  // either the first, or the other two
  boost::json::value input{};
  std::string time_field{};
  overlap_policy overlap{};
  missed_policy missed{};
  std::int64_t grace = 0;  // milliseconds
  bool is_paused = false;

  // Checks only the types of the fields.
  [[nodiscard]] static schedule_spec of(const boost::json::object& given);
  [[nodiscard]] boost::json::object as_json() const;

  [[nodiscard]] zoned_cron times() const;
  // Returns the name of the run or actor to which the schedule `name` sends at this time.
  [[nodiscard]] std::string target_at(std::string_view name, std::int64_t time, bool is_manual = false) const;
  [[nodiscard]] boost::json::value input_at(std::int64_t time) const;
};

// Returns the definition with its defaults. Unless `given` says otherwise, a schedule that is `present` stays paused,
// and keeps the overlap policy `skip` for a workflow or `allow` for a message.
[[nodiscard]] boost::json::object checked_schedule(std::string_view name, const boost::json::object& given,
                                                   const boost::json::object* present);

}  // namespace posthorn::scheduling
