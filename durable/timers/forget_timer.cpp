#include "durable/timers/forget_timer.hpp"

#include "broker/interfaces/actor_directory.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// The timer is set late by this part of `forget_after`, so that most turns of a busy actor need not write it.
constexpr int slack_parts = 16;
// A removable actor is removed when it falls asleep. The timer covers a crash before that.
constexpr std::int64_t removal_retry = 10'000;

}  // namespace

void forget_timer::on_turn(atomic_writes& to, std::int64_t now, std::chrono::milliseconds forget_after) {
  if (std::exchange(removable_at_, std::nullopt)) due_ = 0;
  if (forget_after.count() == 0 || due_ >= now + forget_after.count()) return;
  repeat(to, now + (forget_after + forget_after / slack_parts).count(),
         {order_text::verb::expire, forget_after});
}

void forget_timer::on_forgotten(atomic_writes& to, std::int64_t now, std::int64_t removable_at) {
  removable_at_ = removable_at;
  repeat(to, std::max(removable_at, now + removal_retry), {order_text::verb::remove});
}

void forget_timer::repeat(atomic_writes& to, std::int64_t due, const order_text& what) {
  due_ = due;
  to.timers.push_back({{path_, std::string{name}, due, 0, what.as_message(actor_directory::name_of(path_))}});
}

bool forget_timer::is_set(std::int64_t now) const {
  if (due_ != 0) return due_ > now;
  const auto found = node_.store.has_timer(path_, name);
  if (!found) node_.on_store_failure("cannot read the reminders from the store: " + found.error().text);
  return *found;
}

}  // namespace posthorn
