// The state of a schedule's actor, and the decision what its next time needs.
//
// Time      milliseconds since 1970, by the wall clock.
// Threads   plain values.
#pragma once

#include "durable/controls/schedules/schedule_spec.hpp"

#include <boost/json/array.hpp>

#include <map>
#include <vector>

namespace posthorn::scheduling {

// A run that has not ended, or a message that has no reply yet.
struct open_firing {
  std::string id{}, to{};  // the id is random, and is part of the correlation id
  std::int64_t joined_at =
      0;  // the last time at which the schedule asked for the run's end; 0 until it has started
  bool is_run = false, is_cancelled = false;
};

enum class time_verdict : std::uint8_t { fire, miss, skip, wait };

struct schedule_state {
  static constexpr std::size_t recent_max = 20, open_max = 100;

  schedule_spec spec{};
  std::int64_t created = 0;  // see `builtin_definition`; 0 if the schedule does not exist
  // The times up to this one have been handled. It changes in the turn that sends, so no time fires twice.
  std::int64_t through = 0;
  // These ranges, from first to last, contain all times that have fired. They matter after `rewind`.
  std::map<std::int64_t, std::int64_t> used{};
  std::int64_t rewound_from = 0;  // the highest `through` that `rewind` has replaced
  // The times up to this one became due together, so they do not count as overlaps of each other.
  std::int64_t backlog_until = 0;
  std::int64_t last_manual = 0;
  std::vector<open_firing> open{};
  boost::json::array recent{};  // as the API shows them, with `id`; the newest first
  std::int64_t fired = 0, skipped = 0, missed = 0;
  // The first says why the schedule cannot send, and the second why the receiver refused the last message.
  std::string obstacle{}, refusal{};
  std::int64_t failing_since = 0;
  // By then, a time will have waited for an open firing for a whole period. It is 0 unless one has had to wait.
  std::int64_t overdue_at = 0;
  std::string holdup{};  // says what the schedule waits for, once it is overdue

  [[nodiscard]] static schedule_state of(const boost::json::value& stored);
  [[nodiscard]] boost::json::object as_json() const;

  // A pause, or another expression or zone, counts the times that are still due as missed.
  void redefine(schedule_spec next, std::int64_t now);
  // Continues from `now` if the clock was set back.
  void rewind(std::int64_t now);
  // Returns the first time after `after` that can still fire.
  [[nodiscard]] std::optional<std::int64_t> next_time(const zoned_cron& times, std::int64_t after,
                                                      std::int64_t now) const;
  // `time` is the first time after `through`, and is due.
  [[nodiscard]] time_verdict judge(const zoned_cron& times, std::int64_t time, std::int64_t now) const;
  // Records a time that does not fire.
  void pass(time_verdict why, std::int64_t time, std::int64_t now);
  void begin(open_firing firing, std::int64_t time, std::int64_t now, bool is_manual);
  void end(const std::string& id, const std::optional<std::string>& failure);
  // Records that `time` waits. The wait counts until a time fires, even if this one is missed meanwhile.
  void begin_wait(const zoned_cron& times, std::int64_t time, std::int64_t now);
  // Ends that wait if nothing holds the schedule up any more, and sets `holdup`.
  void review_wait(std::int64_t now);
  [[nodiscard]] const std::string& problem() const noexcept {
    if (!obstacle.empty()) return obstacle;
    return refusal.empty() ? holdup : refusal;
  }
};

}  // namespace posthorn::scheduling
