#include "durable/timers/date_review.hpp"

#include "base/cron_schedule.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"
#include "persist/tables/actor_encryption.hpp"

#include <algorithm>
#include <tuple>

namespace posthorn {

std::optional<std::int64_t> next_by_schedule(const envelope& message, std::int64_t now) {
  const auto bytes = headers_of(message.properties());
  if (bytes.empty()) return std::nullopt;
  const auto headers = decode_table(bytes);
  const auto* text = headers ? headers->find(schedule_header) : nullptr;
  if (text == nullptr) return std::nullopt;
  const auto schedule = cron_schedule::parse(as_string(*text).value_or(""));
  const auto next = schedule ? schedule->next(now - by_date) : std::nullopt;
  return next ? std::optional{by_date + *next} : std::nullopt;
}

void date_review::watch_date() {
  // Turns use `date_of`, which follows a jump a moment after `date`.
  const auto ahead = std::max(node_.clock.date() - node_.now(), node_.clock.date_of(0));
  const bool is_corrected =
      date_ahead_ ? *date_ahead_ - ahead >= date_correction_min : !node_.clock.knows_downtime();
  date_ahead_ = is_corrected ? ahead : std::max(ahead, date_ahead_.value_or(ahead));
  if (!is_corrected) return;
  corrected_at_ = node_.now();
  start();
}

void date_review::on_leads_changed() {
  constexpr std::int64_t review_time_max = 3'600'000;
  if (corrected_at_ && node_.now() - *corrected_at_ < review_time_max) start();
}

// The second pass finds the reminders that were being written during the first.
void date_review::start() {
  passes_left_ = 2;
  pass_at_ = 0;
  last_read_ = {};
}

std::optional<std::int64_t> date_review::wait() const {
  if (passes_left_ == 0 || !node_.clock.is_date_confirmed()) return std::nullopt;
  return std::max<std::int64_t>(0, pass_at_ - node_.now());
}

std::vector<timer_record> date_review::next_page() {
  constexpr std::int64_t pass_pause = 20'000;
  if (wait() != 0) return {};
  const auto now = by_date + node_.clock.date();
  auto page =
      node_.store.timers_due(INT64_MAX, page_size_, std::max(last_read_.due, now + date_correction_min));
  if (!page) node_.on_store_failure("cannot read the reminders from the store: " + page.error().text);
  const auto position = [](const timer_record& one) { return std::tie(one.due, one.path, one.name); };
  std::vector<timer_record> out;
  std::size_t repeated_count = 0;
  for (auto& timer : *page) {
    if (position(timer) <= position(last_read_)) {
      ++repeated_count;
      continue;
    }
    if (out.size() == page_size_min) return out;
    last_read_ = timer;
    if (correct(timer, now)) out.push_back(std::move(timer));
  }
  if (page->size() < page_size_) {
    --passes_left_;
    pass_at_ = node_.now() + pass_pause;
    last_read_ = {};
  }
  // A page begins with all reminders of its first date, including those that the last page had.
  page_size_ = page_size_min + 2 * repeated_count;
  return out;
}

bool date_review::correct(timer_record& timer, std::int64_t now) const {
  // A reminder that cannot be decrypted is reported when it is due.
  if (!timer.message || !decrypt_record(node_.store.keys(), timer)) return false;
  // The actor of a schedule computes its next time whenever it wakes.
  if (actor_directory::name_of(timer.path).starts_with(std::string{schedule_kind} + '/')) {
    timer.due = now + 1;
    return true;
  }
  // If only one time lies before the stored one, it has fired early, and must not fire again.
  const auto next = next_by_schedule(*timer.message, now);
  if (!next || next_by_schedule(*timer.message, *next).value_or(INT64_MAX) >= timer.due) return false;
  timer.due = *next;
  return true;
}

}  // namespace posthorn
