// Finds the schedules that wait for too late a date, because the node's date was ahead and has been set back.
//
// After such a correction, it reads all reminders that have a future date, one page at a time.
//
// Threads   the actor of the reminders. Times are in milliseconds.
#pragma once

#include "broker/node_context.hpp"
#include "persist/tables/actor_records.hpp"

#include <optional>
#include <vector>

namespace posthorn {

// The dates of two leaders differ by less than this. A larger step back is the correction of a wrong clock.
inline constexpr std::int64_t date_correction_min = 10'000;

// Returns the first time after `now` of a reminder that has a cron expression. Both times include `by_date`.
[[nodiscard]] std::optional<std::int64_t> next_by_schedule(const envelope& message, std::int64_t now);

class date_review {
public:
  explicit date_review(node_context& node) : node_{node} {}

  // Must be called after each change of the date.
  void watch_date();
  // The previous leader may not have finished its review.
  void on_leads_changed();
  // Returns the reminders of the next page that have to move, decrypted and with their new times.
  [[nodiscard]] std::vector<timer_record> next_page();
  // Returns the time until `next_page` has work, or nullopt if the review is over.
  [[nodiscard]] std::optional<std::int64_t> wait() const;

private:
  static constexpr std::size_t page_size_min = 256;

  void start();
  [[nodiscard]] bool correct(timer_record& timer, std::int64_t now) const;

  node_context& node_;
  std::optional<std::int64_t>
      date_ahead_;  // the largest lead of the date over `now` since the last correction
  std::optional<std::int64_t> corrected_at_;
  int passes_left_ = 0;
  std::int64_t pass_at_ = 0;
  timer_record last_read_;
  std::size_t page_size_ = page_size_min;
};

}  // namespace posthorn
